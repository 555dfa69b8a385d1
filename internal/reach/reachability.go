package reach

import (
	"slices"
	"time"

	"pen/cluster"
)

// reachability is what a node has found when it tried the servers of all services. A
// service that is in neither list is one that it can not judge: it could not try as a
// holder would, or there was no time.
type reachability struct {
	Reached   []string `json:"reached,omitempty"`   // services of which a server answered
	Took      []int    `json:"took,omitempty"`      // how many milliseconds that took, of each of them
	Unreached []string `json:"unreached,omitempty"` // services of which none did
}

// probeTimeout is how long to try what another node has reached before it counts as out of reach: not
// all servers are near.
func (r reachability) probeTimeout(services []string) time.Duration {
	longest := 0
	for i, s := range r.Reached {
		if i < len(r.Took) && slices.Contains(services, s) {
			longest = max(longest, r.Took[i])
		}
	}
	return min(max(quickPatience, 4*time.Duration(longest)*time.Millisecond), maxPatience)
}

// isCoveredBy reports whether another node reaches all that this one does.
func (r reachability) isCoveredBy(other reachability) bool {
	return !slices.ContainsFunc(r.Reached, func(s string) bool { return !slices.Contains(other.Reached, s) })
}

// missing are the services that another node reaches and this one does not. What nobody
// reaches is not among them.
func (r reachability) missing(other reachability) (services []string) {
	for _, s := range r.Unreached {
		if slices.Contains(other.Reached, s) {
			services = append(services, s)
		}
	}
	return services
}

// isExceededBy reports whether another node reaches all that this one does, and more. The
// service is the first that is won.
func (r reachability) isExceededBy(other reachability) (service string, ok bool) {
	lacks := r.missing(other)
	if len(lacks) == 0 || !r.isCoveredBy(other) {
		return "", false
	}
	return lacks[0], true
}

// A peerReachability is what another node reaches, beside what it says all the time.
type peerReachability struct {
	cluster.MemberStatus
	reachability
}

// holderReachability is what a holder reaches.
type holderReachability struct {
	reachability
	// onlyHere tells that a service works here which no other node can judge.
	onlyHere bool
	// isolated tells that no neighbour answers this node where the others miss it.
	isolated bool
}

// missingHere is what this node lacks and the other has; empty: nothing, or the move would
// lose something. Where clients do not reach this node a service that works here is no
// loss.
func (h holderReachability) missingHere(a *peerReachability) string {
	service, ok := h.isExceededBy(a.reachability)
	switch {
	case h.isolated && a.Missing != "" && h.isCoveredBy(a.reachability):
		return noClientsText(a.Missing)
	case ok && !h.onlyHere:
		return noServersText(service)
	}
	return ""
}

// successor is the best of the nodes with which something is gained; nil: there is
// none.
func (h holderReachability) successor(all []peerReachability) (best *peerReachability, gain string) {
	for i := range all {
		if g := h.missingHere(&all[i]); g != "" && (best == nil || all[i].Priority > best.Priority) {
			best, gain = &all[i], g
		}
	}
	return best, gain
}

func noServersText(service string) string { return "reaches no server of service " + service }
func noClientsText(link string) string    { return "reaches no client on " + link }
