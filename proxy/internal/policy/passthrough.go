package policy

import "net/netip"

// A listener that ends TLS passes on the clients of `passthrough` and `@nontls` unopened. Their targets
// never get a request from it.

// PassesSome reports whether s has a `passthrough` or `@nontls` route.
func (s *Service) PassesSome() bool {
	r := s.rules.Load().router
	return r != nil && r.table.HasUnopened()
}

// PassThrough decides about a client of the listener s, before its TLS is ended. name is the server name in
// the client's hello, and isTLS is false if the client has sent something else. The result is the service
// that gets the client unopened, or the reason for a refusal. With neither, the handshake goes on.
func (s *Service) PassThrough(client netip.Addr, name []byte, isTLS bool) (*Service, Reason) {
	entry := s.meet(client)
	if entry.router == nil || entry.access != permitted {
		return nil, 0
	}
	service := entry.router.table.NonTLS()
	if isTLS || service == "" {
		match, ambiguous := entry.router.table.Find(name, nil)
		if !match.Passthrough || ambiguous != nil {
			return nil, 0
		}
		service = match.Service
	}
	to := entry.router.services[service]
	if to == nil {
		return nil, NoRoute
	}
	switch target := to.meet(client); {
	case len(entry.restrictions) > 0, len(entry.spec.OpenedOnly()) > 0: // see CheckStream
		return nil, PathDenied
	case entry.inMaintenance(), target.inMaintenance():
		return nil, Maintenance
	}
	return to, 0
}

// answerUnopened answers a request for a name that has `passthrough`.
func (q *inquiry) answerUnopened() {
	if !q.redirectsToTLS(q.target.service) {
		q.misdirect()
	}
}
