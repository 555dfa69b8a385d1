package proxy

import (
	"net/netip"
	"time"

	"pen/proxy/internal/affinity"
	"pen/state"
)

// choiceReason is why the selection has come to the server of that index.
func (cfg *serviceConfig) choiceReason(sel *selection, index int) affinity.Reason {
	switch {
	case index == state.Emergency:
		return affinity.ByEmergency
	case index == state.Abuse:
		return affinity.ByAbuse
	case sel.tries > 1 || len(cfg.slots) > 1 && int(sel.remaining) < len(cfg.slots):
		return affinity.ByFailover
	case sel.origin == byMemory:
		return affinity.ByMemory
	case sel.origin == byFollowing:
		return affinity.ByFollowing
	}
	return affinity.Reason(cfg.algorithm)
}

// ClientInfo is what this node knows of one client of a service.
type ClientInfo struct {
	ClientStats            // of a known client
	Known       bool       // it is remembered
	Since       state.Time // when it got its server; 0: not here
	Reason      string     // why it got it; empty: not known here

	Next       int    // the server that it would get now, or state.None
	NextReason string // why that one: roundrobin, hash, weight, prio, known, follow, failover, emergency, abuse, denied, none

	// Refusal is why a new connection of the client would get no server now, or had to wait for one: denied,
	// client_conn_max, client_rate, full, all_down, servers_full, no_server. Empty: nothing is in its way.
	Refusal string
	// Refused is when it was turned away last, if nobody else was since for the same reason. Zero: not known.
	Refused Refusal

	Current int         // connections that it has now
	Conns   []ConnStats // some of them, in no order
}

// someConns is how many connections of a client are told one by one.
const someConns = 20

// FindClient tells about one client. False: there is no such service.
func (p *Proxy) FindClient(service string, client netip.Addr) (w ClientInfo, ok bool) {
	f := p.frontend(service)
	if f == nil {
		return w, false
	}
	countTraffic(p.engine, f)
	client = canonicalAddr(client)
	now := p.opts.Clock.At(time.Now())
	w.ClientStats, w.Known = f.affinity.Find(client, now)
	if got := w.Choice; w.Known && got.At != 0 {
		w.Since, w.Reason = state.Time(got.At)*1000, got.Reason.String()
	}
	next, why := f.previewChoice(client, w.Server, now)
	w.Next, w.NextReason = next, why.String()
	w.Refusal = f.previewRefusal(p.engine, client, why)
	for reason, last := range f.lastRefusals() {
		if who, at := last.read(); who == client && at.After(w.Refused.At) {
			w.Refused = Refusal{Reason: reason, Client: who, At: at}
		}
	}
	w.Conns, w.Current = matchingConns(p.engine, f, func(c *ConnStats) bool { return !c.Idler && canonicalAddr(c.client) == client }, someConns)
	for i := range w.Conns {
		w.Conns[i].findClient(f.affinity)
	}
	return w, true
}

// previewRefusal tells what is in the way of a client for which the choice of a server has ended so.
func (f *frontend) previewRefusal(e *engine, client netip.Addr, why affinity.Reason) string {
	limit := f.previewLimits(client)
	switch {
	case limit != causeUnset:
		return limit.String()
	case why == affinity.ByDenial:
		return refusedACL.String()
	case f.refusesAllDown(client):
		return refusedAllDown.String()
	case e.isFull(f):
		return "full"
	case why == affinity.ByNoServer && f.anyServerFull():
		return ServersFull.String()
	case why == affinity.ByNoServer && !f.config.Load().Serverless():
		return refusedServers.String()
	}
	return ""
}

// anyServerFull reports whether a server would be taken if it had a place.
func (s *service) anyServerFull() bool {
	cfg, now := s.config.Load(), s.reporter.clock.At(time.Now())
	for i := range cfg.slots {
		slot := &cfg.slots[i]
		if slot.usable && slot.soft > 0 && slot.server.conns.Load() >= int64(slot.soft) && !cfg.isSkipped(slot.server, now) {
			return true
		}
	}
	return false
}

// previewChoice tells which server a client would get that has the known one, and why. It takes
// nothing and changes nothing.
func (s *service) previewChoice(client netip.Addr, known int, now state.Time) (int, affinity.Reason) {
	cfg := s.config.Load()
	sel := s.newSelection(client, 0, known, -1, now, false)
	hangFilter := s.hangFilterFor(cfg, client, now)
	for sel.advance(cfg) {
		slot := cfg.slot(int(sel.index))
		if slot != nil && cfg.isEligible(slot, &sel, client, now, hangFilter) && slot.server.conns.Load() < sel.connLimit(slot) {
			return int(sel.index), cfg.choiceReason(&sel, int(sel.index))
		}
	}
	if sel.refusal == refusedACL {
		return state.None, affinity.ByDenial
	}
	return state.None, affinity.ByNoServer
}
