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
	r := s.rules.Load().router
	if r == nil || !r.leadsToDemand {
		return nil
	}
	match, _ := r.table.Find([]byte(name), nil) // an ambiguous name is refused later
	if to := r.services[match.Service]; to != nil && to != s {
		return to.rules.Load().demand
	}
	return nil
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

// checkCertificate refuses a request whose connection does not meet the target's demand, and notes whether
// the target sees the certificate.
func (q *inquiry) checkCertificate() {
	if q.isAnswered() || q.target.demand == nil {
		return
	}
	d, proof := q.target.service.demandOn(q.Entry), q.Connection.proof
	if d == nil {
		return
	}
	q.certified = false
	listener := &q.entry.spec.TLS
	isOtherName := !q.url.IsFor([]byte(q.Connection.serverName))
	if q.Connection.Secure && isOtherName && (!proof.ByListener() || !listener.AsksFor(&d.Settings)) {
		q.misdirect()
		return
	}
	result := proof.Check(d, listener)
	switch why := refusalBy(d, result); {
	case result == nil:
		q.certified = true
	case !q.Connection.Secure && q.redirectsToTLS():
	case q.Connection.Secure && (!proof.WasAskedFor(d) || (isOtherName && why == Unauthorized)):
		q.misdirect()
	case why != 0:
		q.answer(q.target.service, why, uncertified)
		q.Err = result
		q.Reconnect = q.Connection.Secure
	}
}

// misdirect answers a request that needs a handshake for its own name. If the connection has had one, the
// settings have changed since.
func (q *inquiry) misdirect() {
	q.answer(nil, Misdirected, misdirected)
	q.Reconnect = q.url.IsFor([]byte(q.Connection.serverName))
}

// redirectsToTLS answers a request without TLS by the `redirect https` of its target or entry, and reports
// whether there is one.
func (q *inquiry) redirectsToTLS() bool {
	if q.Parser.IsHTTPS() {
		return false
	}
	if q.target.spec.HTTP.RedirectPort == 0 {
		if q.entry.spec.HTTP.RedirectPort == 0 {
			return false
		}
		q.aimAt(q.Entry)
	}
	q.redirectToHTTPS(q.target.spec.HTTP.RedirectPort)
	return true
}
