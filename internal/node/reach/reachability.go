package reach

import (
	"cmp"
	"slices"
	"time"

	"pen/cluster"
)

// reachability is the result of probing the servers of all services. A service in neither list is
// undecided: the node could not probe it as a holder would, or ran out of time.
type reachability struct {
	Reached   []string `json:"reached,omitempty"`   // services of which a server answered
	Took      []int    `json:"took,omitempty"`      // for each of Reached, the milliseconds until the answer
	Servers   []int    `json:"servers,omitempty"`   // for each of Reached, the server that answered
	Unreached []string `json:"unreached,omitempty"` // services of which none did
}

// probeTimeout returns how long to probe services that r's node has reached before they count as
// unreachable. It grows with that node's times, since servers may be far away.
func (r reachability) probeTimeout(services []string, least time.Duration) time.Duration {
	longest := 0
	for i, s := range r.Reached {
		if i < len(r.Took) && slices.Contains(services, s) {
			longest = max(longest, r.Took[i])
		}
	}
	return min(max(least, 4*time.Duration(longest)*time.Millisecond), maxProbeTimeout)
}

// without returns r without the reached services for whose server drop is true.
func (r reachability) without(drop func(service string, server int) bool) reachability {
	if len(r.Servers) != len(r.Reached) || len(r.Took) != len(r.Reached) {
		return r
	}
	kept := reachability{Unreached: r.Unreached}
	for i, s := range r.Reached {
		if !drop(s, r.Servers[i]) {
			kept.addReached(s, r.Servers[i], r.Took[i])
		}
	}
	return kept
}

func (r *reachability) addReached(service string, server, millis int) {
	r.Reached, r.Servers, r.Took = append(r.Reached, service), append(r.Servers, server), append(r.Took, millis)
}

// isCoveredBy reports whether other reaches everything that r reaches.
func (r reachability) isCoveredBy(other reachability) bool {
	return !slices.ContainsFunc(r.Reached, func(s string) bool { return !slices.Contains(other.Reached, s) })
}

// missing returns the services that other reaches and this node does not.
func (r reachability) missing(other reachability) (services []string) {
	for _, s := range r.Unreached {
		if slices.Contains(other.Reached, s) {
			services = append(services, s)
		}
	}
	return services
}

// isExceededBy reports whether other reaches all that this node does, and more. service is the
// first one gained.
func (r reachability) isExceededBy(other reachability) (service string, ok bool) {
	lacks := r.missing(other)
	if len(lacks) == 0 || !r.isCoveredBy(other) {
		return "", false
	}
	return lacks[0], true
}

// A peerReachability is another node's answer to Query, with its status in the cluster.
type peerReachability struct {
	cluster.MemberStatus
	reachability
}

// outranks reports whether a reaches more services than b, or as many and is eligible or has a
// better priority.
func (a *peerReachability) outranks(b *peerReachability) bool {
	if len(a.Reached) == len(b.Reached) && a.Eligible != b.Eligible {
		return a.Eligible
	}
	return cmp.Or(cmp.Compare(len(a.Reached), len(b.Reached)), cmp.Compare(a.Priority, b.Priority)) > 0
}

// holderReachability is what a holder reaches.
type holderReachability struct {
	reachability
	// onlyHere means that a service works here which no other node can probe.
	onlyHere bool
	// undecided means that the probe of some service with servers gave no result.
	undecided bool
	// isolated is the result of Monitor.isIsolated.
	isolated bool
}

// servesNothing reports whether no service works on this holder, so that a transfer would break no
// connection.
func (h holderReachability) servesNothing() bool {
	return len(h.Unreached) > 0 && len(h.Reached) == 0 && !h.onlyHere && !h.undecided
}

// missingHere describes what a transfer to a would gain. It is empty if nothing is gained or
// something would be lost. If this node is isolated from clients, onlyHere is no loss.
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

// successor returns the best of the nodes that gain something, or nil.
func (h holderReachability) successor(all []peerReachability) (best *peerReachability, gain string) {
	for i := range all {
		if g := h.missingHere(&all[i]); g != "" && (best == nil || all[i].outranks(best)) {
			best, gain = &all[i], g
		}
	}
	return best, gain
}

func noServersText(service string) string { return "reaches no server of service " + service }
func noClientsText(link string) string    { return "reaches no client on " + link }
