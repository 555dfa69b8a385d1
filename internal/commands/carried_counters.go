package commands

import (
	"maps"
	"strconv"
	"strings"

	"pen/internal/metrics"
	"pen/proxy"
)

// Counters go on where a process takes the place of another: what the other one has counted, and still counts
// for the connections that it has, is added. Gauges are this process's own, but for the connections of
// servers: somebody may wait for the last one.

// Carried are the counters of another process, by names that Figures makes.
type Carried map[string]uint64

// Carry makes c what is added from now on.
func (h *Handler) Carry(c Carried) { h.carried.Store(&c) }

// openConns ends the names of the servers' connections in Carried.
const openConns = "/open"

// DropCarriedConns is for when the other process has ended, and its connections with it.
func (h *Handler) DropCarriedConns() {
	if c := h.carried.Load(); c != nil {
		rest := maps.Clone(*c)
		maps.DeleteFunc(rest, func(name string, _ uint64) bool { return strings.HasSuffix(name, openConns) })
		h.Carry(rest)
	}
}

// Figures are all counters as they are told now.
func (h *Handler) Figures() Carried {
	all := Carried{}
	note := func(scope string) metrics.Sink {
		return func(f metrics.Figure) {
			if f.Kind == metrics.Counter {
				all[scope+f.Name] = wholeNumber(f.Value)
			}
		}
	}
	h.processFigures(note(""))
	for _, s := range h.State.View().Services {
		h.serviceMetrics(s, note(s.Name+"/"))
		for i, f := range h.serverStats(s.Name) {
			addServerCounters(all, s.Name+"/"+strconv.Itoa(i), &f)
		}
		emergency, abuse := h.specialStats(s.Name)
		addServerCounters(all, s.Name+"/emergency", &emergency)
		addServerCounters(all, s.Name+"/abuse", &abuse)
	}
	return all
}

// processFigures are Counters, with what another process has counted.
func (h *Handler) processFigures(m metrics.Sink) { h.Counters(h.withCarried("", m)) }

// withCarried adds what another process has counted to what goes into a sink.
func (h *Handler) withCarried(scope string, m metrics.Sink) metrics.Sink {
	c := h.carried.Load()
	if c == nil {
		return m
	}
	return func(f metrics.Figure) {
		if before := (*c)[scope+f.Name]; f.Kind == metrics.Counter && before > 0 {
			f.Value = wholeNumber(f.Value) + before
		}
		m(f)
	}
}

func wholeNumber(value any) uint64 {
	switch v := value.(type) {
	case uint64:
		return v
	case int64:
		return uint64(v)
	case int:
		return uint64(v)
	}
	return 0
}

// specialStats are the figures of a service's emergency and abuse server.
func (h *Handler) specialStats(service string) (emergency, abuse proxy.ServerStats) {
	emergency, abuse = h.Proxy.SpecialServers(service)
	h.carryServer(service+"/emergency", &emergency)
	h.carryServer(service+"/abuse", &abuse)
	return emergency, abuse
}

// serverCounters are the counters of a server.
func serverCounters(f *proxy.ServerStats) map[string]*uint64 {
	return map[string]*uint64{
		"/sent": &f.Sent, "/received": &f.Received, "/attempts": &f.Attempts, "/failures": &f.Failures,
		"/checks": &f.Checks, "/went_down": &f.WentDown, "/came_up": &f.CameUp,
	}
}

func addServerCounters(all Carried, server string, f *proxy.ServerStats) {
	if f.Conns > 0 {
		all[server+openConns] = uint64(f.Conns)
	}
	for name, n := range serverCounters(f) {
		if *n > 0 {
			all[server+name] = *n
		}
	}
}

// carryServer adds what another process has counted of a server.
func (h *Handler) carryServer(server string, f *proxy.ServerStats) {
	if c := h.carried.Load(); c != nil {
		f.Conns += int((*c)[server+openConns])
		for name, n := range serverCounters(f) {
			*n += (*c)[server+name]
		}
	}
}
