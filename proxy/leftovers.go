package proxy

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/backend"
	"pen/proxy/internal/certs"
)

// Relayed connections, tunnels and requests in progress outlive a service that is removed or renamed.
// These leftovers count for every configured server with the same address as their own server, since an
// operator who waits for a server to be free must wait for them too.

// removedServices is a placeholder that stands for all removed services, in functions that select
// connections by their frontend.
var removedServices = new(frontend)

// endpoint identifies a server across services.
type endpoint struct {
	addr netip.AddrPort
	path string
}

// endpointOf returns the endpoint of v, or the zero value if v is nil.
func endpointOf(v *backend.Server) endpoint {
	if v == nil {
		return endpoint{}
	}
	return endpoint{v.Addr(), v.Path()}
}

// ToServer returns a match for the connections, of any service, to the address of this server.
func (p *Proxy) ToServer(service string, index int) func(*ConnStats) bool {
	var at endpoint
	if f := p.frontend(service); f != nil {
		at = endpointOf(f.backend.Server(index))
	}
	return func(c *ConnStats) bool { return c.server != nil && endpointOf(c.server) == at }
}

// Leftovers is MatchingConnections for the services that have been removed. In the result, Server is
// the number that the server had in the removed service.
func (p *Proxy) Leftovers(match func(*ConnStats) bool, limit int) (conns []ConnStats, all int) {
	conns, all = matchingConns(p.engine, removedServices, func(c *ConnStats) bool { return !c.Idler && match(c) }, limit)
	for i, c := range conns {
		conns[i].Server = c.frontend.backend.Spec().Numbers.Of(c.Server)
	}
	slices.SortFunc(conns, func(a, b ConnStats) int {
		return cmp.Or(cmp.Compare(a.Service(), b.Service()), a.Slot-b.Slot)
	})
	return conns, all
}

// CloseLeftovers is CloseConnections for the services that have been removed.
func (p *Proxy) CloseLeftovers(match func(*ConnStats) bool) int {
	return p.engine.endServerConns(removedServices, byStats(match), ClosedByOperator, serverFlushTime)
}

// shedDelay is how long shed waits between its checks. It lets the loops serve the clients that a
// removed service has just accepted.
const shedDelay = time.Second

// shed makes a removed service drop its references to its certificates, the revision's files and other
// services' access lists, once no client can need the certificates. Its remaining connections would
// otherwise keep a whole revision in memory.
func (p *Proxy) shed(ctx context.Context, f *frontend) {
	for arriving := true; arriving; arriving = f.draining.Load() > 0 || f.awaitingHeader.Load() > 0 || f.handshaking.Load() > 0 {
		if !wait.Sleep(ctx, shedDelay) {
			return
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	sv := f.backend.Shed()
	f.settings.Store(&sv.Settings)
	f.credit.Store(nil)
	f.ceiling.Store(nil)
	f.enforced = nil
	f.trust.Store(nil)
	if f.tls.Load() != nil {
		f.tls.Store(certs.NewRejecting(p.log, sv, &p.ticketRing))
	}
}
