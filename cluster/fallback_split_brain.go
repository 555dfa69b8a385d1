package cluster

import "time"

// keepsAddress reports whether this node keeps the address when both nodes hold it (split brain).
// Both nodes pick the same winner.
func (e Evidence) keepsAddress(rival FallbackStatus, hb time.Duration) bool {
	incumbent := e.Holds == HoldsIncumbent
	switch {
	case e.SeesGateway(hb) != rival.Gateway:
		return e.SeesGateway(hb)
	case incumbent != rival.Incumbent:
		return incumbent
	}
	return !e.Outranks
}
