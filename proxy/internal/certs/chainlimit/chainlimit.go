// Package chainlimit bounds the work of verifying a client's certificates, so that an event loop can do
// it. Package x509 checks up to 100 signatures, with keys that the client has chosen.
//
// No API lowers that number. But x509 counts every candidate for an issuer, and tries the roots first. So
// roots without a key, named like the issuer of the client's certificate, use up most of the 100 at no
// cost. They can verify nothing, and packages tls and x509 still make every decision. Only a chain that
// may need more than maxChecks meets these roots.
//
// With a Go release that has not been reviewed for this use, only the limit of x509 applies.
package chainlimit

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"
)

const (
	// maxChecks is how many signatures of a chain are checked with the client's keys.
	maxChecks = 8
	// x509Checks is maxChainSignatureChecks of package x509.
	x509Checks = 100
	// maxShort is the length up to which a chain needs no look: two intermediate certificates can be
	// tried in only four ways.
	maxShort = 3
	// maxCounted is the length above which a chain is taken for costly without a look.
	maxCounted = 1 + maxChecks
)

// Roots returns the pool to use in place of roots for verifying shown, which has the client's own
// certificate first. roots is not changed.
func Roots(roots *x509.CertPool, shown []*x509.Certificate) *x509.CertPool {
	if !isReviewed || !isCostly(shown) {
		return roots
	}
	pool := roots.Clone()
	for i := range byte(x509Checks - maxChecks) {
		pool.AddCert(&x509.Certificate{
			Raw:          []byte{i}, // a pool takes equal bytes for the same certificate
			RawSubject:   shown[0].RawIssuer,
			SubjectKeyId: []byte("none"), // an ID that does not match puts it behind the real roots
		})
	}
	return pool
}

func isCostly(shown []*x509.Certificate) bool {
	return len(shown) > maxCounted || checksAbove(shown[:1], shown[1:]) > maxChecks
}

// checksAbove returns how many signatures x509 may check to extend path with intermediates. It goes by the
// names alone, and stops counting once maxChecks is exceeded.
func checksAbove(path, intermediates []*x509.Certificate) (checks int) {
	issuer := path[len(path)-1].RawIssuer
	for _, c := range intermediates {
		if checks <= maxChecks && bytes.Equal(c.RawSubject, issuer) && !slices.Contains(path, c) {
			checks += 1 + checksAbove(append(path[:len(path):len(path)], c), intermediates)
		}
	}
	return checks
}

// Apply limits the handshake of the server conn. cfg is the configuration that conn is about to use. It
// must have ClientCAs, and belong to conn alone. Apply sets its Time and VerifyPeerCertificate.
func Apply(cfg *tls.Config, conn *tls.Conn) {
	// Package tls may have read the field ClientCAs before it calls Time, so the pool changes in place.
	shared := cfg.ClientCAs
	own := new(*shared)
	cfg.ClientCAs = own
	// Time is the only hook between the client's Certificate message and its verification.
	cfg.Time = func() time.Time {
		if shown := longChainOf(conn); shown != nil {
			*own = *Roots(shared, shown)
		}
		return time.Now()
	}
	// The connection keeps cfg for life, and must not keep a copy of all CAs.
	cfg.VerifyPeerCertificate = func([][]byte, [][]*x509.Certificate) error {
		*own = *shared
		return nil
	}
}

// longChainOf returns as much as isCostly needs of the chain that conn is about to verify. It returns nil
// for a short chain, and at any other point of the handshake.
func longChainOf(conn *tls.Conn) (shown []*x509.Certificate) {
	all := certificatesIn(lastMessage(conn))
	if len(all) <= maxShort {
		return nil
	}
	for _, der := range all[:min(len(all), maxCounted+1)] {
		c, err := x509.ParseCertificate(der)
		if err != nil { // package tls has parsed them too, and refuses such a client
			return nil
		}
		shown = append(shown, c)
	}
	return shown
}
