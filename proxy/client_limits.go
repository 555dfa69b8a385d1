package proxy

import (
	"net/netip"
	"time"

	"pen/proxy/internal/clientlimit"
	"pen/state"
)

// A client that has as much of a service as one may is turned away at once: before a handshake, before a
// server is chosen, and by a reset. Behind another proxy it is the client that the header names,
// and a connection that comes for nobody is that proxy's own, which looks whether pen is there.

// clientCounts has what each client of a service has now.
type clientCounts struct {
	*clientlimit.Table
	// mark is that of the connections that loops have counted in it, from 1 to countMarks. Long before one comes
	// again all connections have the next.
	mark uint8
}

const countMarks = 3

// limitClients makes the limits of sv count, also for the connections that there are. It has one caller at a time.
func (f *frontend) limitClients(sv *state.Service, here visitor) {
	limits, old := &sv.ClientLimits, f.clientCounts.Load()
	ipv4, ipv6 := int(limits.Prefix.IPv4), int(limits.Prefix.IPv6)
	switch {
	case !limits.Any():
		f.clientCounts.Store(nil)
		return
	case old != nil && old.Fits(ipv4, ipv6, sv.ConnMax):
		return
	}
	f.countMark = f.countMark%countMarks + 1
	f.clientCounts.Store(&clientCounts{clientlimit.New(ipv4, ipv6, sv.ConnMax), f.countMark})
	if f.conns.Load() > 0 {
		here.visit(f, func(c visitedConn, _ *visitResult) { c.countClient() })
	}
}

// countedClients returns where the connections of a client are counted; nil: it has no limits.
func (f *frontend) countedClients(client netip.Addr) *clientCounts {
	counts := f.clientCounts.Load()
	if counts == nil || !client.IsValid() {
		return nil
	}
	cfg := f.config.Load()
	if exempt := cfg.ClientLimits.Exempt; !exempt.None() && cfg.acls.Permits(exempt, canonicalAddr(client)) {
		return nil
	}
	return counts
}

// admitClient counts a new connection of a client, and returns where. A cause is why it may
// have none.
func (f *frontend) admitClient(client netip.Addr, now time.Time) (*clientCounts, Cause) {
	counts := f.countedClients(client)
	if counts == nil {
		return nil, causeUnset
	}
	switch counts.Admit(canonicalAddr(client), f.limitsOfClients(), now.Sub(origin)+time.Hour) {
	case clientlimit.TooMany:
		return nil, f.overLimit(counts, client, ClientConnMax, now)
	case clientlimit.TooFast:
		return nil, f.overLimit(counts, client, ClientRate, now)
	}
	return counts, causeUnset
}

func (f *frontend) limitsOfClients() clientlimit.Limits {
	l := &f.settings.Load().ClientLimits
	return clientlimit.Limits{Conns: l.ConnMax, Burst: l.Rate.N, Span: time.Duration(l.Rate.Seconds) * time.Second}
}

// previewLimits reports whether a client would be turned away now because it has reached a limit.
func (f *frontend) previewLimits(client netip.Addr) Cause {
	counts := f.countedClients(client)
	if counts == nil {
		return causeUnset
	}
	switch _, v := counts.Preview(client, f.limitsOfClients(), time.Since(origin)+time.Hour); v {
	case clientlimit.TooMany:
		return ClientConnMax
	case clientlimit.TooFast:
		return ClientRate
	}
	return causeUnset
}

// overLimit counts a client that is turned away, and names it in the log now and then.
func (f *frontend) overLimit(counts *clientCounts, client netip.Addr, why Cause, now time.Time) Cause {
	f.limited[why-ClientConnMax].Add(1)
	f.lastLimited[why-ClientConnMax].note(client)
	if f.limitLog.allow(now, limitLogEvery) {
		all := f.limited[0].Load() + f.limited[1].Load()
		f.log.Warn("client refused: it has reached its limit", "service", f.name, "client", clientName(counts.Client(canonicalAddr(client))), "limit", why.String(),
			"refused", all-f.limitLogged.Swap(all))
	}
	return why
}

// limitLogEvery is how often the log names a client that has reached its limit.
const limitLogEvery = 10 * time.Second

// clientName is a prefix as people write it: an address alone is no network.
func clientName(p netip.Prefix) string {
	if p.IsSingleIP() {
		return p.Addr().String()
	}
	return p.String()
}

// count counts a connection that stands.
func (c *clientCounts) count(client netip.Addr) {
	c.Add(canonicalAddr(client), time.Since(origin)+time.Hour)
}

// uncount counts it no more.
func (c *clientCounts) uncount(client netip.Addr) { c.Release(canonicalAddr(client)) }

// clientStats adds what the limits have done.
func (f *frontend) clientStats(st *ServiceStats) {
	counts := f.clientCounts.Load()
	for i := range f.limited {
		if n := f.limited[i].Load(); n > 0 || counts != nil {
			st.Refused[(ClientConnMax + Cause(i)).String()] = n
		}
	}
	if counts != nil {
		st.ForgottenClients = counts.Forgotten()
	}
}
