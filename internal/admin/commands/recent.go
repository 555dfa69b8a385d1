package commands

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/base/notice"
	"pen/proxy"
	"pen/state"
)

// recentSpan is how many seconds `recent` looks back by default.
const recentSpan = 300

// askServed asks a node which clients it has served. A number of seconds and the services follow.
const askServed = "served clients "

// recent answers `recent`. It lists the clients of all nodes, with this node's counters.
func (h *Handler) recent(ctx context.Context, r request) error {
	span := recentSpan
	if len(r.Args) > 0 {
		span = r.Args[0].Int
	}
	services := []string{r.service.Name}
	for _, s := range r.insteadOfDefault(h.State.View()) {
		services = append(services, s.Name)
	}
	others := h.servedByOthers(ctx, services, span)
	for i, service := range services {
		suffix, elsewhere := "", map[netip.Addr]bool{}
		if i > 0 {
			suffix = " service " + service
		}
		write := func(c proxy.ClientStats) {
			fmt.Fprintf(r.w, "%s connects %d sx %d rx %d%s\n", clientText(c.Client), c.Connects, c.Sent, c.Received, suffix)
		}
		for _, served := range others {
			for _, client := range served[service] {
				elsewhere[client] = true
			}
		}
		for c, isRecent := range h.clientsWithin(service, span) {
			if isRecent || elsewhere[c.Client] {
				delete(elsewhere, c.Client)
				write(c)
			}
		}
		for _, client := range slices.SortedFunc(maps.Keys(elsewhere), netip.Addr.Compare) {
			write(proxy.ClientStats{Client: client})
		}
	}
	return nil
}

// clientsWithin returns each client of a service, and whether it was seen in the last span seconds.
func (h *Handler) clientsWithin(service string, span int) iter.Seq2[proxy.ClientStats, bool] {
	since := h.Clock.At(time.Now()) - state.Time(span)*1000
	return func(yield func(proxy.ClientStats, bool) bool) {
		h.Proxy.Clients(service)(func(c proxy.ClientStats) bool { return yield(c, c.Used >= since) })
	}
}

// servedByOthers returns each node's recent clients by service, since not all visits are replicated.
func (h *Handler) servedByOthers(ctx context.Context, services []string, span int) []map[string][]netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, othersTimeout)
	defer cancel()
	members, question := h.kind.members().Members, askServed+strconv.Itoa(span)+" "+strings.Join(services, " ")
	answers := make([]map[string][]netip.Addr, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		if m.Self || !m.Alive || m.Role == cluster.RoleWitness {
			continue
		}
		asking.Go(func() {
			if err := h.queryJSON(ctx, m.ID.String(), question, &answers[i]); err != nil {
				notice.Warn(ctx, "the reply to recent may lack clients of another node: %v", err)
			}
		})
	}
	asking.Wait()
	return answers
}

// answerServed answers askServed.
func (h *Handler) answerServed(question string) ([]byte, error) {
	seconds, services, _ := strings.Cut(question, " ")
	span, err := strconv.Atoi(seconds)
	if err != nil {
		return nil, err
	}
	served := map[string][]netip.Addr{}
	for service := range strings.FieldsSeq(services) {
		for c, isRecent := range h.clientsWithin(service, span) {
			if isRecent && c.Connects > 0 {
				served[service] = append(served[service], c.Client)
			}
		}
	}
	return json.Marshal(served)
}
