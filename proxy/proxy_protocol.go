package proxy

import (
	"net/netip"
	"time"

	"pen/state"
)

// proxyHeaderTimeout is how long a client may take to send its PROXY header.
const proxyHeaderTimeout = 3 * time.Second

// expectsProxyHeader reports whether a connection from peer must begin with a PROXY header. From
// other peers a header is treated as data, since they could claim any address.
func (f *frontend) expectsProxyHeader(peer netip.Addr) bool {
	return f.settings.Load().Protocol == state.TCP && f.trustsProxyHeader(peer)
}

// trustsProxyHeader reports whether proxy_in permits peer.
func (f *frontend) trustsProxyHeader(peer netip.Addr) bool {
	settings := f.settings.Load()
	return !settings.ProxyIn.None() && f.config.Load().acls.Permits(settings.ProxyIn, canonicalAddr(peer))
}

// reserveHeaderWait counts a connection that waits for its PROXY header, and reports whether there
// was room. Only half of conn_max may wait, so that stalled peers cannot lock others out.
func (f *frontend) reserveHeaderWait() bool {
	if f.awaitingHeader.Add(1) <= max(1, int64(f.settings.Load().ConnMax)/2) {
		return true
	}
	f.awaitingHeader.Add(-1)
	return false
}

// sendsProxyHeader reports whether servers get a PROXY header. The loops write it in
// buildFirstData, the goroutine engine in sendProxyHeader.
func (f *frontend) sendsProxyHeader() bool { return f.settings.Load().ProxyOut != state.ProxyOff }
