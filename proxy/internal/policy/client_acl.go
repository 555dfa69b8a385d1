package policy

import (
	"net/http"
	"net/netip"

	"pen/proxy/internal/http1"
	"pen/state"
)

// access is what a service's client_acl says about a client.
//
// A client that is not permitted passes no route or `divert` line of that service, and sees neither its
// maintenance nor its fixed answer. Unless it is refused here, its destination is that service: backend
// then gives it the abuse server, or refuses and counts it.
type access uint8

const (
	permitted access = iota
	denied
	sentToAbuse // denied, but the service has an abuse server
)

// Forbidden is the response to a client that an access list or a ban refuses.
var Forbidden = http1.TextResponse(http.StatusForbidden, "this is not served to your address")

// party is a service as one client finds it: a request's entry, or its target.
type party struct {
	*rules
	service *Service
	spec    *state.Service
	client  netip.Addr
	access  access
}

// meet returns s as a client finds it now. Nothing else in this package asks client_acl.
func (s *Service) meet(client netip.Addr) party {
	p := party{rules: s.rules.Load(), service: s, spec: s.backend.Spec(), client: client}
	switch {
	case s.backend.Permits(p.spec.ClientACL, client):
		p.access = permitted
	case s.backend.DeniedByACL(client):
		p.access = denied
	default:
		p.access = sentToAbuse
	}
	return p
}

// aimAt makes to the request's target.
func (q *inquiry) aimAt(to *Service) {
	q.Service = to
	if to != q.target.service {
		q.target = to.meet(q.entry.client)
	}
}
