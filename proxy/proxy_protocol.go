package proxy

import (
	"net/netip"
	"time"

	"pen/state"
)

// proxyHeaderTimeout is how long a client may take to say for whom it comes.
const proxyHeaderTimeout = 3 * time.Second

// expectsProxyHeader reports whether a connection from that address has to begin with a PROXY
// header. Of others it would be data: who is not trusted could claim to be anybody.
func (f *frontend) expectsProxyHeader(peer netip.Addr) bool {
	return f.settings.Load().Protocol == state.TCP && f.trustsProxyHeader(peer)
}

// trustsProxyHeader reports whether whoever has that address says for whom it comes, and is believed.
func (f *frontend) trustsProxyHeader(peer netip.Addr) bool {
	settings := f.settings.Load()
	return !settings.ProxyIn.None() && f.config.Load().acls.Permits(settings.ProxyIn, canonicalAddr(peer))
}

// reserveHeaderWait takes a place among those whose header has not come. It is for half of all
// connections: who does not go on must not keep the others out. It reports whether there was a
// place.
func (f *frontend) reserveHeaderWait() bool {
	if f.awaitingHeader.Add(1) <= max(1, int64(f.settings.Load().ConnMax)/2) {
		return true
	}
	f.awaitingHeader.Add(-1)
	return false
}

// sendsProxyHeader reports whether servers are told for whom connections come. The header is written by
// buildFirstData in the loops, and by sendProxyHeader elsewhere.
func (f *frontend) sendsProxyHeader() bool { return f.settings.Load().ProxyOut != state.ProxyOff }
