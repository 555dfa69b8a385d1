package proxy

import (
	"net/netip"
	"time"

	"pen/proxy/internal/requestkey"
	"pen/state"
)

// FindKey returns the entry of a key, which is spelled as in a request, and whether the service knows it.
func (p *Proxy) FindKey(service, value string) (_ ClientStats, known bool) {
	f := p.frontend(service)
	if f == nil {
		return ClientStats{}, false
	}
	key := requestkey.OfValue(f.backend.Spec().StickyKey(), []byte(value))
	entry, known := f.backend.Affinity().Find(key, p.opts.Clock.At(time.Now()))
	return entry, known && key.IsValid() && entry.Server != state.None
}

// holdKey keeps the key of a request that has become a tunnel, until releaseKey.
func (l *loop) holdKey(c *conn, h *httpState) {
	if key := h.plan.key(); key.IsValid() && c.server.Index() >= 0 {
		if l.http.tunnelKeys == nil {
			l.http.tunnelKeys = map[int32]netip.Addr{}
		}
		l.http.tunnelKeys[c.index] = key
		c.frontend.backend.HoldKey(key, c.server)
	}
}

// releaseKey is called for each connection that closes.
func (l *loop) releaseKey(c *conn) {
	if key, held := l.http.tunnelKeys[c.index]; held {
		delete(l.http.tunnelKeys, c.index)
		c.frontend.backend.ReleaseKey(key, l.stateTime)
	}
}
