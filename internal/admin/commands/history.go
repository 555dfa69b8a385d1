package commands

import (
	"context"
	"time"

	"pen/internal/admin/history"
	"pen/internal/base/ticks"
	"pen/internal/base/wait"
	"pen/state"
)

// askHistory asks a node for its own history, as JSON.
const askHistory = "history"

// History returns the traffic of the last minutes. With virtual addresses it is that of all live
// nodes, so that it spans a move of the addresses.
func (h *Handler) History(ctx context.Context) history.History {
	all := h.history.History()
	if len(h.Local().VIPs) > 0 {
		for _, theirs := range askOthers[history.History](ctx, h, h.kind.members(), askHistory) {
			all.Merge(theirs)
		}
	}
	return all
}

// recordHistory samples the counters of the data plane until ctx ends.
func (h *Handler) recordHistory(ctx context.Context) {
	for wait.Sleep(ctx, ticks.Until(history.Step)) {
		self := h.selfStatus()
		h.history.Record(time.Now(), h.readings(), !self.standsBy() && !self.Witness)
	}
}

// readings returns the counters of all services, and then of their servers: if there are too many,
// the last go without a history.
func (h *Handler) readings() []history.Reading {
	var services, servers []history.Reading
	for _, s := range h.State.View().Services {
		figures := h.Proxy.Stats(s.Name)
		whole := history.Reading{Key: history.Key{Service: s.Name, Server: history.WholeService}, Connects: figures.Accepted}
		for _, n := range figures.Refused {
			whole.Failures += n
		}
		for i, f := range h.Proxy.Servers(s.Name) {
			if i >= len(s.Servers) || s.Servers[i] == (state.Server{}) {
				continue
			}
			r := history.Reading{Key: history.Key{Service: s.Name, Server: i}, Connects: f.Attempts, Failures: f.Failures, Bytes: f.Sent + f.Received, FirstByte: f.FirstByte}
			whole.Bytes += r.Bytes
			servers = append(servers, r)
		}
		services = append(services, whole)
	}
	return append(services, servers...)
}
