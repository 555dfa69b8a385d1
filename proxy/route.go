package proxy

import (
	"bytes"
	"maps"
	"net/netip"
	"time"

	"pen/proxy/internal/acme"
	"pen/proxy/internal/http1"
	"pen/proxy/internal/route"
	"pen/state"
)

// A client comes in at the service that listens, its entry, which talks TLS and HTTP with it. A route
// moves its connection to another service: it takes a place there and gives back the one it had, so all
// that follows is as if it had come in there. Both engines ask here where it goes.

// router has the routes of a service, ready for use. It never changes.
type router struct {
	routes    state.Routes
	table     *route.Table
	services  map[string]*frontend // to which they lead
	serverTLS bool                 // one of these talks TLS to its servers
}

// configureRoutes lets the routes of all services count.
func configureRoutes(view *state.View, all map[string]*frontend) {
	for _, sv := range view.Services {
		f := all[sv.Name]
		f.router.Store(newRouter(sv.Routes, all, f.router.Load()))
	}
}

// newRouter returns nil where there are no routes.
func newRouter(routes state.Routes, all map[string]*frontend, old *router) *router {
	if len(routes) == 0 {
		return nil
	}
	r := &router{routes: routes, services: map[string]*frontend{}}
	if old != nil && maps.Equal(old.routes, routes) {
		r.table = old.table
	} else {
		r.table = route.New(routes)
	}
	for _, name := range routes {
		if to := all[name]; to != nil && to.settings.Load().Protocol == state.TCP {
			r.services[name] = to
			r.serverTLS = r.serverTLS || to.hasServerTLS()
		}
	}
	return r
}

// hasClients reports whether clients can come to f, by a listener or by a route.
func (f *frontend) hasClients() bool { return len(f.listenersInUse()) > 0 || f.routedTo.Load() }

// leadsToServerTLS reports whether a client of f may get a server that talks TLS, which takes goroutines.
func (f *frontend) leadsToServerTLS() bool {
	r := f.router.Load()
	return f.hasServerTLS() || r != nil && r.serverTLS
}

// dispatches reports whether it matters to f what a client asks for.
func (f *frontend) dispatches() bool {
	return f.router.Load() != nil || f.acmeDir.Load() != nil || f.settings.Load().HTTP.RedirectPort != 0
}

// serviceFor returns the service for a client that has come in at f, and asks for a name and a path;
// nil: there is none. Without a route it stays at f, and so does one that is for the abuse server.
func (f *frontend) serviceFor(client netip.Addr, host, path []byte) (_ *frontend, ambiguous bool) {
	r, cfg := f.router.Load(), f.config.Load()
	if r == nil || !cfg.acls.Permits(cfg.ClientACL, canonicalAddr(client)) {
		return f, false
	}
	name, ambiguous := r.table.Find(host, path)
	if name == "" && (len(cfg.slots) > 0 || cfg.emergency != nil || cfg.HTTP.RedirectPort != 0) {
		return f, ambiguous
	}
	return r.services[name], ambiguous
}

// destination is what becomes of a request: a service's servers get it, or else it is answered here.
type destination struct {
	service   *frontend
	response  *http1.Response // nil without a service: it is about the challenge
	cause     Cause           // of an answer
	challenge string          // its token
}

// requester is who sends a request.
type requester struct {
	addr   netip.Addr
	secure bool
	// boundTo is the name of its TLS handshake, if it may ask only for what that name would lead to.
	boundTo []byte
}

// dispatch finds the destination of a request that has come in at f. It changes and counts nothing.
func (f *frontend) dispatch(from requester, head []byte) destination {
	if !f.dispatches() {
		return destination{service: f}
	}
	target := http1.TargetOf(head)
	if token, ok := bytes.CutPrefix(target.Path, []byte(acme.Path)); ok && target.IsRead() && f.acmeDir.Load() != nil {
		return destination{cause: ACMEChallenge, challenge: string(token)}
	}
	to, ambiguous := f.serviceFor(from.addr, target.Host, target.Path)
	switch {
	case ambiguous:
		return uncertainTarget
	case to == nil:
		return destination{cause: NoRoute, response: noRoute}
	case from.boundTo != nil:
		if named, _ := f.serviceFor(from.addr, from.boundTo, target.Path); named != to {
			return destination{cause: Misdirected, response: misdirected}
		}
	}
	port := to.settings.Load().HTTP.RedirectPort
	if port == 0 || from.secure {
		return destination{service: to}
	}
	if redirect := http1.RedirectToHTTPS(&target, port); redirect != nil {
		return destination{cause: Redirected, response: redirect}
	}
	return uncertainTarget
}

var uncertainTarget = destination{cause: BadRequest, response: http1.FaultTarget.ErrorResponse()}

// countAnswer counts a request that was answered at its entry, if that is a refusal.
func (f *frontend) countAnswer(why Cause, client netip.Addr) {
	switch why {
	case BadRequest:
		f.countFault(http1.FaultTarget, client)
	case NoRoute, Misdirected:
		f.reject(why, client)
	}
}

// admitRouted takes a place of f for a connection that a route leads here, and counts it as its client's.
// With a cause nothing is taken. Nobody waits for a place: it would hold one of the entry meanwhile, and so
// one full service would fill all.
func (f *frontend) admitRouted(client netip.Addr, now time.Time) (*clientCounts, Cause) {
	f.accepted.Add(1)
	counts, why := f.admitClient(client, now)
	if why != causeUnset || f.tryAcquire() {
		return counts, why
	}
	if counts != nil {
		counts.uncount(client)
	}
	f.requestEviction()
	return nil, f.reject(ServiceFull, client)
}
