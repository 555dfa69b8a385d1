package cluster

import "pen/cluster/internal/succession"

// Standing is how a node has fared with the provider that moves the addresses.
type Standing = succession.Standing

// The standings. The caller also impairs a node that is Failing.
const (
	Trusted  = succession.Trusted
	Unproven = succession.Unproven
	Failing  = succession.Failing
)

// SetStanding sets this node's standing.
func (s *Self) SetStanding(now Standing) {
	if was := s.status.update(func(own *ownStatus) { own.standing = now }); was.standing != now {
		s.core.announce()
	}
}

// tenure is a term in which a node has held the addresses. Every node reports the newest that it
// knows, so the last holder is remembered across its own restart.
type tenure struct {
	Node ID     `json:"node"`
	Term uint64 `json:"term"`
}

func (s *Self) recordTenure(t tenure) {
	s.status.update(func(own *ownStatus) {
		if t.Term > own.lastHeld.Term {
			own.lastHeld = t
		}
	})
}
