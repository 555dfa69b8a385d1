package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"slices"
	"time"
)

// verifyInHandshake makes a connection's handshake verify its client by verifyClient, whose cost is
// bounded, and by the revocation lists of revoker, which may be nil. passed gets the state of a client
// that may go on, with the VerifiedChains that package tls then leaves out.
//
// Every other configuration has package tls verify the client. Only this function turns that off, so no
// handshake goes without both.
func verifyInHandshake(own *tls.Config, revoker *Store, passed func(*tls.ConnectionState)) {
	switch own.ClientAuth {
	case tls.VerifyClientCertIfGiven:
		own.ClientAuth = tls.RequestClientCert
	case tls.RequireAndVerifyClientCert:
		own.ClientAuth = tls.RequireAnyClientCert
	default:
		return
	}
	check := &clientCheck{cas: own.ClientCAs}
	check.limitTickets(own)
	own.VerifyConnection = func(cs tls.ConnectionState) error { // runs once, also for a resumed session
		// The connection keeps this configuration, so the closure removes itself. Otherwise it would
		// keep revoker and its revision alive.
		own.VerifyConnection = nil
		check.run(cs.PeerCertificates)
		if check.err != nil {
			return check.err
		}
		if revoker.Revocations().Revokes(check.chains) {
			return ErrRevoked
		}
		cs.VerifiedChains = check.chains
		passed(&cs)
		return nil
	}
}

// clientCheck is the verification of one handshake's client. Without a certificate, it has neither chains
// nor an error.
type clientCheck struct {
	cas    *x509.CertPool
	chains [][]*x509.Certificate
	err    error
}

// run verifies shown, unless that has been done.
func (c *clientCheck) run(shown []*x509.Certificate) {
	if len(shown) > 0 && c.chains == nil && c.err == nil {
		c.chains, c.err = verifyClient(shown, c.cas)
	}
}

// expiryLabel begins the entry of a ticket that says when the client's chains expire, in Unix seconds.
const expiryLabel = "pen chains expire "

// limitTickets ends a session when its chains expire. The client then gets a full handshake, in which it
// can show renewed certificates, instead of being refused for those in its ticket.
func (c *clientCheck) limitTickets(own *tls.Config) {
	wrap, unwrap := own.WrapSession, own.UnwrapSession
	own.WrapSession = func(cs tls.ConnectionState, ss *tls.SessionState) ([]byte, error) {
		if len(cs.PeerCertificates) > 0 {
			c.run(cs.PeerCertificates) // a resumed session of TLS 1.3 gets its ticket before VerifyConnection
			ss.Extra = append(ss.Extra, binary.BigEndian.AppendUint64([]byte(expiryLabel), uint64(expiryOf(c.chains))))
		}
		return wrap(cs, ss)
	}
	own.UnwrapSession = func(identity []byte, cs tls.ConnectionState) (*tls.SessionState, error) {
		ss, err := unwrap(identity, cs)
		if ss == nil || slices.ContainsFunc(ss.Extra, isPastExpiry) {
			return nil, err
		}
		return ss, err
	}
}

// expiryOf returns when the last of some chains expires, in Unix seconds; 0 if there is none.
func expiryOf(chains [][]*x509.Certificate) (last int64) {
	for _, chain := range chains {
		first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		last = max(last, first.NotAfter.Unix())
	}
	return last
}

// isPastExpiry reports whether an entry of a ticket says that its chains have expired.
func isPastExpiry(entry []byte) bool {
	seconds, ok := bytes.CutPrefix(entry, []byte(expiryLabel))
	return ok && len(seconds) == 8 && time.Now().Unix() >= int64(binary.BigEndian.Uint64(seconds))
}
