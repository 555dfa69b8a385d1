package commands

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/admin/history"
	"pen/internal/admin/metrics"
	"pen/proxy"
	"pen/state"
)

// responses returns the counts of a service's HTTP requests by server, or nil if it gets none. A
// service without `http` may get them by the routes of another.
func (h *Handler) responses(s *state.Service) map[int]proxy.ResponseCounts {
	all := h.Proxy.Responses(s.Name)
	for _, c := range all {
		if s.HTTP.Heads || c.Total() > 0 {
			return all
		}
	}
	return nil
}

func requestsOf(c *proxy.ResponseCounts) history.Requests {
	return history.Requests{
		Total:        c.Total(),
		Errors:       c.Errors(),
		Answered:     c.Answered(),
		Micros:       c.Micros,
		ClientErrors: c.ClientErrors(),
		Redirects:    c.Redirects(),
	}
}

// requestCounts returns the counters of all servers that have had requests.
func (h *Handler) requestCounts() map[history.Key]history.Requests {
	all := map[history.Key]history.Requests{}
	for _, s := range h.State.View().Services {
		for server, c := range h.responses(s) {
			if c.Total() > 0 {
				all[history.Key{Service: s.Name, Server: server}] = requestsOf(&c)
			}
		}
		if routed := h.routedRequests(s); routed.Total > 0 {
			all[routedKey(s)] = routed
		}
	}
	return all
}

// routedRequests counts the requests of the clients of s that count in its targets.
func (h *Handler) routedRequests(s *state.Service) history.Requests {
	return requestsOf(new(h.Proxy.RoutedResponses(s.Name)))
}

// routedKey is the series of routedRequests among those of the servers of s.
func routedKey(s *state.Service) history.Key {
	return history.Key{Service: s.Name, Server: state.MaxServers}
}

// addRequestFacts completes the facts of a service that gets HTTP requests, and of its servers.
func (h *Handler) addRequestFacts(f *facts.Service, s *state.Service) {
	responses, now := h.Proxy.Responses(s.Name), time.Now()
	var total, recent history.Requests
	var perSecond float64
	ofServers := map[int]*facts.Requests{}
	for server, c := range responses {
		present := requestsOf(&c)
		grown, rate := h.requestWindow.Recent(history.Key{Service: s.Name, Server: server}, present, now)
		ofServers[s.Numbers.Of(server)] = requestFacts(present, grown, rate)
		total, recent, perSecond = total.Plus(present), recent.Plus(grown), perSecond+rate
	}
	f.Requests = requestFacts(total, recent, perSecond)
	for i := range f.Servers {
		v := &f.Servers[i]
		v.Requests = ofServers[v.Number]
		slot := s.Numbers.Slot(v.Number)
		o := h.latestOfServers.Outcomes(history.Key{Service: s.Name, Server: slot}, requestsOf(new(responses[slot])), now)
		v.Latest = facts.Latest{Count: o.Count, ErrorShare: o.ErrorShare, ClientErrorShare: o.ClientErrorShare, Stale: o.Idle > staleVerdict}
	}
	if routed := h.routedRequests(s); routed.Total > 0 {
		grown, rate := h.requestWindow.Recent(routedKey(s), routed, now)
		f.Routed = requestFacts(routed, grown, rate)
	}
}

func requestFacts(total, recent history.Requests, perSecond float64) *facts.Requests {
	return &facts.Requests{
		Total: total.Total, Errors: total.Errors, PerSecond: perSecond, Recent: recent.Total,
		ErrorShare: float64(recent.Errors) / float64(max(recent.Total, 1)), TimeUS: recent.MeanTime().Microseconds(),
		ClientErrorShare: float64(recent.ClientErrors) / float64(max(recent.Total, 1)),
		RedirectShare:    float64(recent.Redirects) / float64(max(recent.Total, 1)),
	}
}

// minJudgedRequests keeps a few requests for one broken page from making a server a problem.
const minJudgedRequests = history.LatestCount

// staleVerdict is the time without requests after which the last ones no longer prove an outage.
const staleVerdict = 10 * time.Minute

// failsRequests reports whether a server that gets clients has failed most of its recent requests.
func failsRequests(v *facts.Server) bool {
	return v.Condition.GetsClients() && v.Requests != nil && v.Requests.Recent >= minJudgedRequests && v.Requests.ErrorShare > 0.5
}

// failsSlowRequests reports whether a server that gets clients has failed nearly all of its latest requests,
// which may be too few in a minute for failsRequests.
func failsSlowRequests(v *facts.Server) bool {
	return v.Condition.GetsClients() && v.Latest.Count >= minJudgedRequests && v.Latest.ErrorShare >= nearlyAll && !v.Latest.Stale
}

// responseMetrics reports a service's responses by server. There is no sum, since it would fall when
// a server is removed.
func (h *Handler) responseMetrics(set *metrics.Set, s *state.Service) {
	bounds := make([]float64, len(proxy.ResponseTimeBounds))
	for i, bound := range proxy.ResponseTimeBounds {
		bounds[i] = bound.Seconds()
	}
	all := h.carriedResponses(s)
	for _, server := range slices.Sorted(maps.Keys(all)) {
		c, labels := all[server], serverLabels(s, serverLabel(s.Numbers.Of(server)))
		for class, n := range c.ByClass {
			set.Add(metrics.Counter, "pen_http_responses_total", "HTTP requests by the status class of their response; without one, failed or aborted by the client.",
				float64(n), append(slices.Clip(labels), metrics.Label{Name: "class", Value: proxy.ResponseClasses[class]})...)
		}
		set.AddHistogram("pen_http_response_seconds", "Time from the end of a request's head to the head of its response.", bounds, c.ByTime[:], float64(c.Micros)/1e6, labels...)
	}
}

func serverLabel(index int) string {
	switch index {
	case state.None:
		return "none"
	case state.Emergency:
		return "emergency"
	case state.Abuse:
		return "abuse"
	}
	return strconv.Itoa(index)
}

// carriedResponses is responses with the old process's counts added.
func (h *Handler) carriedResponses(s *state.Service) map[int]proxy.ResponseCounts {
	all := h.responses(s)
	if carried := h.carried.Load(); carried != nil {
		for server, c := range all {
			for name, n := range responseCounters(s, server, &c) {
				*n += (*carried)[name]
			}
			all[server] = c
		}
	}
	return all
}

// addResponseCounters adds a service's response counts to the counters that the new process continues
// after a hot upgrade.
func (h *Handler) addResponseCounters(to Carried, s *state.Service) {
	for server, c := range h.carriedResponses(s) {
		for name, n := range responseCounters(s, server, &c) {
			if *n > 0 {
				to[name] = *n
			}
		}
	}
}

// responseCounters returns the counters in c under their names in Carried.
func responseCounters(s *state.Service, server int, c *proxy.ResponseCounts) map[string]*uint64 {
	scope := s.Name + "/" + serverLabel(server) + "/responses/"
	all := map[string]*uint64{scope + "micros": &c.Micros, scope + "slowest": &c.ByTime[len(proxy.ResponseTimeBounds)]}
	for i, class := range proxy.ResponseClasses {
		all[scope+class] = &c.ByClass[i]
	}
	for i, bound := range proxy.ResponseTimeBounds {
		all[fmt.Sprint(scope, bound)] = &c.ByTime[i]
	}
	return all
}
