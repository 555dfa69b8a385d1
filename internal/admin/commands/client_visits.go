package commands

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"pen/internal/config"
	"pen/proxy"
	"pen/state"
)

// Not all visits are replicated, so `client` asks the other nodes for theirs: former holders,
// standbys that serve, and nodes that share an anycast address.

// askVisits asks a node for its lastVisits. The client's address follows.
const askVisits = "visits of "

// lastVisits has a client's last visit to each service in which a node has served it.
type lastVisits map[string]lastVisit

type lastVisit struct {
	Server int        `json:"server"`
	Ago    state.Time `json:"ago"`
}

// visitsElsewhere returns the latest visits to other nodes of the client that r asks about.
func (h *Handler) visitsElsewhere(ctx context.Context, r request) lastVisits {
	if r.ownOnly {
		return nil
	}
	latest := lastVisits{}
	for _, theirs := range askOthers[lastVisits](ctx, h, h.kind.members(), askVisits+r.arg(0)) {
		for service, visit := range theirs {
			if before, ok := latest[service]; !ok || visit.Ago < before.Ago {
				latest[service] = visit
			}
		}
	}
	return latest
}

// update puts the visit to s into info, if it is the later one. The counters stay this node's.
func (all lastVisits) update(info *proxy.ClientInfo, s *state.Service, now state.Time) {
	visit, ok := all[s.Name]
	used := now - visit.Ago
	if !ok || (info.Known && used <= info.Used) || (s.Tracking > 0 && visit.Ago > state.Time(s.Tracking)*1000) {
		return
	}
	if !s.RemembersClients() { // otherwise the replicated table decides
		info.Known = true
		info.Server = visit.Server
		info.Since = 0
	}
	info.Used = used
}

// answerVisits answers askVisits.
func (h *Handler) answerVisits(address string) ([]byte, error) {
	client, ok := config.ClientAddress(address)
	if !ok {
		return nil, fmt.Errorf("%q is not the address of a client", address)
	}
	visits, now := lastVisits{}, h.Clock.At(time.Now())
	for _, s := range h.State.View().Services {
		if info, _ := h.Proxy.FindClient(s.Name, client); info.Known && info.Connects > 0 {
			visits[s.Name] = lastVisit{info.Server, max(now-info.Used, 0)}
		}
	}
	return json.Marshal(visits)
}
