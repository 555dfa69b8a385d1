package policy

import (
	"errors"
	"net/http"

	"pen/proxy/internal/certs"
	"pen/proxy/internal/http1"
	"pen/state"
)

// A service with `ssl_client_certificate require` gets a request only if the connection's certificate is
// valid under that service's CAs and revocation lists. With `request`, it sees a certificate only then.
// The handshake of a listener sees to that for the listener's own service. For a target, the handshake
// merely asks for the certificate, and this file decides.

var uncertified = http1.TextResponse(http.StatusForbidden, "this needs a valid client certificate")

// DemandFor returns what the target of a server name asks of its clients, or nil.
func (s *Service) DemandFor(name string) *certs.Demand {
	if to := s.rules.Load().router.targetOfName([]byte(name)); to != nil && to != s {
		return to.rules.Load().demand
	}
	return nil
}

// targetOfName returns the target of the route for a whole name. It returns nil if there is none, or if no
// target asks for certificates. r may be nil.
func (r *router) targetOfName(name []byte) *Service {
	if r == nil || !r.leadsToDemand {
		return nil
	}
	match, _ := r.table.Find(name, nil) // an ambiguous name is refused later
	return r.services[match.Service]
}

// demandOn returns the demand that the service makes on the clients of entry, beyond the entry's
// handshake; nil if there is none.
func (s *Service) demandOn(entry *Service) *certs.Demand {
	r := s.rules.Load()
	if r.demand == nil {
		return nil
	}
	listener := &entry.backend.Spec().TLS
	if (s == entry && listener.Enabled()) || r.demand.Settings.SparesClientsOf(listener, r.behindTLS) {
		return nil
	}
	return r.demand
}

// SeesCertificate reports whether s may be told of the certificate of a client that has arrived at entry.
func (s *Service) SeesCertificate(entry *Service, proof *certs.Proof) bool {
	if d := s.demandOn(entry); d != nil {
		return proof.Check(d, &entry.backend.Spec().TLS) == nil
	}
	return proof.ByListener()
}

// CheckStream returns why s refuses a client of entry whose bytes are not parsed, or 0. Validation refuses
// settings under which such a client would bypass a restriction, but two concurrent changes can still
// produce them.
func (s *Service) CheckStream(entry *Service, proof *certs.Proof) Reason {
	if s.IsRestricted() {
		return PathDenied
	}
	if d := s.demandOn(entry); d != nil {
		return refusalBy(d, proof.Check(d, &entry.backend.Spec().TLS))
	}
	return 0
}

// refusalBy returns why d refuses a client whose proof has that result, or 0.
func refusalBy(d *certs.Demand, result error) Reason {
	switch {
	case errors.Is(result, certs.ErrRevoked):
		return Revoked
	case result != nil && requires(d):
		return Unauthorized
	}
	return 0
}

func requires(d *certs.Demand) bool { return d.Settings.Client == state.ClientCertificateRequired }

// checkCertificateOfName refuses a request whose connection does not meet the demand of its host's target,
// if a route for a path has chosen another one. Otherwise a handshake for another name, or a port without TLS,
// would get past it.
func (q *inquiry) checkCertificateOfName() {
	if q.isAnswered() || !q.routed {
		return
	}
	named := q.entry.router.targetOfName(q.url.Host)
	if named == nil || named == q.target.service || q.isRoutedChallenge(q.url.Path) {
		return
	}
	if d := named.demandOn(q.Entry); d != nil {
		q.enforce(named, d)
	}
}

// checkCertificate refuses a request whose connection does not meet the target's demand, and notes whether
// the target sees the certificate.
func (q *inquiry) checkCertificate() {
	if q.isAnswered() || q.target.demand == nil {
		return
	}
	if d := q.target.service.demandOn(q.Entry); d != nil {
		q.certified = q.enforce(q.target.service, d)
	}
}

// enforce answers a request that d, the demand of the service by, refuses. It reports whether the connection
// has a certificate that is valid for that service.
func (q *inquiry) enforce(by *Service, d *certs.Demand) (isValid bool) {
	proof, listener := q.Connection.proof, &q.entry.spec.TLS
	isOtherName := !q.url.IsFor([]byte(q.Connection.serverName))
	if q.Connection.Secure && isOtherName && (!proof.ByListener() || !listener.AsksFor(&d.Settings)) {
		q.misdirect()
		return false
	}
	result := proof.Check(d, listener)
	switch why := refusalBy(d, result); {
	case result == nil:
	case !q.Connection.Secure && q.redirectsToTLS(by):
	case q.Connection.Secure && (!proof.WasAskedFor(d) || (isOtherName && why == Unauthorized)):
		q.misdirect()
	case why != 0:
		q.answer(by, why, uncertified)
		q.Err = result
		q.Reconnect = q.Connection.Secure
	}
	return result == nil
}

// misdirect answers a request that needs a handshake for its own name. If the connection has had one, the
// settings have changed since.
func (q *inquiry) misdirect() {
	q.answer(nil, Misdirected, misdirected)
	q.Reconnect = q.url.IsFor([]byte(q.Connection.serverName))
}

// redirectsToTLS answers a request without TLS by the `redirect https` of the service by, or else of the
// entry. It reports whether there is one.
func (q *inquiry) redirectsToTLS(by *Service) bool {
	if q.Parser.IsHTTPS() {
		return false
	}
	for _, s := range []*Service{by, q.Entry} {
		if port := s.backend.Spec().HTTP.RedirectPort; port != 0 {
			q.aimAt(s)
			q.redirectToHTTPS(port)
			return true
		}
	}
	return false
}
