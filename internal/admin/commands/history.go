package commands

import (
	"context"
	"time"

	"pen/internal/admin/history"
	"pen/internal/base/ticks"
	"pen/internal/base/wait"
	"pen/state"
)

// Queries for a node's history, as JSON: all of it, or what a standby lacks since it last asked.
const (
	askHistory       = "history"
	askRecentHistory = "recent history"
)

// copySteps is how many samples pass before a standby with a page copies them from the holder. The
// history then outlives the holder, whose failure is what people open the page for.
const copySteps = 3

// History returns the traffic of the last minutes. With virtual addresses, each sample comes from the
// node that held them at the time.
func (h *Handler) History(ctx context.Context) history.History {
	if h.Local().HasHolder() {
		for _, theirs := range askOthers[history.History](ctx, h, h.kind.members(), askHistory) {
			h.history.Fill(theirs)
		}
	}
	all, v := h.history.History(), h.State.View()
	// The series are recorded by server slot, but operators see server numbers.
	for i := range all.Series {
		if s := v.Service(all.Series[i].Service); s != nil {
			all.Series[i].Server = s.Numbers.Of(all.Series[i].Server)
		}
	}
	return all
}

// recordHistory samples the counters of the data plane and the cluster's status until ctx ends, and
// records the events that follow from them.
func (h *Handler) recordHistory(ctx context.Context) {
	h.requestWindow.Record(time.Now(), nil)
	h.outcomeWindow.Record(time.Now(), nil)
	for step := 1; wait.Sleep(ctx, ticks.Until(history.Step)); step++ {
		self, report := h.selfStatus(), h.Proxy.Report()
		h.recordRequests(report, self.standsBy())
		readings := h.readings(report)
		h.history.Record(time.Now(), readings, !self.standsBy() && !self.Witness)
		h.logProblems(report, readings)
		h.kind.watchNodes(ctx)
		// Ask between two samples: with equal clocks, the holder takes its own right now.
		if step%copySteps == 0 && self.standsBy() && h.Local().Web != "" && wait.Sleep(ctx, history.Step/2) {
			h.copyHistory(ctx)
		}
	}
}

// recordRequests samples the counters on which the verdicts about services and servers rest.
func (h *Handler) recordRequests(from statsSource, standsBy bool) {
	now, requests, outcomes := time.Now(), h.requestCounts(), h.outcomeCounts(from)
	h.requestWindow.Record(now, requests)
	h.outcomeWindow.Record(now, outcomes)
	h.latestOfServers.Record(now, requests)
	h.latestOfServices.Record(now, outcomes)
	if standsBy { // another node has the later requests
		h.latestOfServers.Forget(now.Add(-history.RequestWindow))
		h.latestOfServices.Forget(now.Add(-history.RequestWindow))
	}
}

// copyHistory copies the holder's recent samples. If it does not answer, a gap remains.
func (h *Handler) copyHistory(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, holderTimeout)
	defer cancel()
	var recent history.History
	if holder := h.clusterStatus().Holder; holder != "" && h.queryJSON(ctx, holder, askRecentHistory, &recent) == nil {
		h.history.Fill(recent)
	}
}

// readings returns the counters of all services, and then of their servers: if there are too many,
// the last go without a history.
func (h *Handler) readings(from statsSource) []history.Reading {
	var services, servers []history.Reading
	for _, s := range h.State.View().Services {
		figures := from.Stats(s.Name)
		whole := history.Reading{Service: s.Name, Server: history.WholeService, Connects: figures.Accepted}
		for _, n := range figures.Refused {
			whole.Failures += n
		}
		responses := h.responses(s)
		whole.HTTP = responses != nil
		for _, c := range responses {
			whole.Requests = whole.Requests.Plus(requestsOf(&c))
		}
		whole.Requests = whole.Requests.Plus(h.routedRequests(s))
		for i, f := range from.Servers(s.Name) {
			if i >= len(s.Servers) || s.Servers[i] == (state.Server{}) {
				continue
			}
			r := history.Reading{
				Service: s.Name, Server: i,
				Connects:  f.Attempts,
				Failures:  f.Failures,
				Bytes:     f.Sent + f.Received,
				FirstByte: f.FirstByte,
			}
			if c, ok := responses[i]; ok {
				r.HTTP, r.Requests = true, requestsOf(&c)
			}
			whole.Bytes += r.Bytes
			servers = append(servers, r)
		}
		services = append(services, whole)
	}
	return append(services, servers...)
}
