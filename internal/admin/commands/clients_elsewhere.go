package commands

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"time"

	"pen/internal/base/notice"
	"pen/proxy"
	"pen/state"
)

// A service that chooses a server for each connection does not replicate its clients. Reports ask
// the other nodes for them, so that it does not matter on which node a script runs.

const (
	askClientCounts = "client counts" // answered with a node's own clientCounts
	askClientList   = "client list "  // the service follows; answered with a clientList

	// maxListedClients bounds a clientList, which has to arrive within holderTimeout.
	maxListedClients = 16 << 10
)

// hasLocalClients reports whether other nodes may know clients of s that are never replicated.
func (h *Handler) hasLocalClients(s *state.Service) bool {
	return !s.RemembersClients()
}

// clientCounts has the number of clients of each service.
type clientCounts map[string]int

// ownClientCounts counts the clients that this node knows.
func (h *Handler) ownClientCounts() clientCounts {
	counts := clientCounts{}
	for _, s := range h.State.View().Services {
		counts[s.Name] = h.Proxy.ClientCount(s)
	}
	return counts
}

// clientCounts counts the clients of each service in the whole cluster. If a service's clients are not
// replicated, it takes the highest count of any node: after a move, a sum would count every returning
// client twice.
func (h *Handler) clientCounts(ctx context.Context) clientCounts {
	counts, services := h.ownClientCounts(), h.State.View().Services
	if !slices.ContainsFunc(services, h.hasLocalClients) {
		return counts
	}
	for _, theirs := range askOthers[clientCounts](ctx, h, h.kind.members(), askClientCounts) {
		for _, s := range services {
			if h.hasLocalClients(s) {
				counts[s.Name] = max(counts[s.Name], theirs[s.Name])
			}
		}
	}
	return counts
}

// A clientList has a node's clients of one service.
type clientList struct {
	Visits map[netip.Addr]lastVisit `json:"visits"`
	More   bool                     `json:"more"` // the node has more than maxListedClients
}

// answerClientList answers askClientList.
func (h *Handler) answerClientList(service string) ([]byte, error) {
	list, now := clientList{Visits: map[netip.Addr]lastVisit{}}, h.Clock.At(time.Now())
	for c := range h.Proxy.Clients(service) {
		list.More = len(list.Visits) == maxListedClients
		if list.More {
			break
		}
		list.Visits[c.Client] = lastVisit{c.Server, max(now-c.Used, 0)}
	}
	return json.Marshal(list)
}

// clients returns the cluster's clients of a service, with the counters of this node.
func (h *Handler) clients(ctx context.Context, s *state.Service) iter.Seq[proxy.ClientStats] {
	own := h.Proxy.Clients(s.Name)
	if !h.hasLocalClients(s) {
		return own
	}
	now, latest := h.Clock.At(time.Now()), map[netip.Addr]lastVisit{}
	for _, list := range askOthers[clientList](ctx, h, h.kind.members(), askClientList+s.Name) {
		if list.More {
			notice.Warn(ctx, "only %d clients of each other node are listed; ask the holder for all of its own", maxListedClients)
		}
		for client, visit := range list.Visits {
			if before, ok := latest[client]; !ok || visit.Ago < before.Ago {
				latest[client] = visit
			}
		}
	}
	return withVisits(own, latest, now)
}

// withVisits updates this node's clients with later visits to other nodes. The clients that it lacks
// follow, numbered after its own.
func withVisits(own iter.Seq[proxy.ClientStats], visits map[netip.Addr]lastVisit, now state.Time) iter.Seq[proxy.ClientStats] {
	return func(yield func(proxy.ClientStats) bool) {
		left, nextSlot := maps.Clone(visits), 0
		for c := range own {
			if visit, ok := left[c.Client]; ok && now-visit.Ago > c.Used {
				c.Server, c.Used = visit.Server, now-visit.Ago
			}
			delete(left, c.Client)
			nextSlot = max(nextSlot, c.Slot+1)
			if !yield(c) {
				return
			}
		}
		for i, client := range slices.SortedFunc(maps.Keys(left), netip.Addr.Compare) {
			if visit := left[client]; !yield(proxy.ClientStats{
				Slot:   nextSlot + i,
				Client: client,
				Server: visit.Server,
				Used:   now - visit.Ago,
			}) {
				return
			}
		}
	}
}
