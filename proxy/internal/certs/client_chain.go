package certs

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"pen/internal/base/textfmt"
)

// maxSignatures is how many signatures may be checked with keys that a client has chosen. An event loop
// does that work, and package x509 alone would check up to 100.
const maxSignatures = 8

var errCostlyChain = fmt.Errorf("no chain to a trusted CA was found within %d signatures", maxSignatures)

// maxClientText is the most bytes that an InvalidError keeps of each text.
const maxClientText = 200

// An InvalidError says why a client's certificate is not valid under some CAs. Its texts are short, but the
// client chooses their characters.
type InvalidError struct {
	Subject, Issuer string // the common names; empty if they are unknown
	Reason          string
}

func (e *InvalidError) Error() string {
	return fmt.Sprintf("the client certificate %q from %q is invalid: %s", e.Subject, e.Issuer, e.Reason)
}

// verifyClient returns the chains from a client's certificate to cas, or an *InvalidError. shown begins
// with that certificate.
func verifyClient(shown []*x509.Certificate, cas *x509.CertPool) ([][]*x509.Certificate, error) {
	leaf := shown[0]
	search := issuerSearch{leaf: leaf, offered: shown[1:]}
	search.addIssuersOf(leaf)
	options := x509.VerifyOptions{
		Roots:         cas,
		Intermediates: x509.NewCertPool(),
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	for _, c := range search.chosen {
		options.Intermediates.AddCert(c)
	}
	chains, err := leaf.Verify(options)
	if err == nil {
		return chains, nil
	}
	if search.isCutShort && errors.As(err, new(x509.UnknownAuthorityError)) {
		err = errCostlyChain
	}
	return nil, &InvalidError{
		Subject: textfmt.Truncate(leaf.Subject.CommonName, maxClientText),
		Issuer:  textfmt.Truncate(leaf.Issuer.CommonName, maxClientText),
		Reason:  textfmt.Truncate(err.Error(), maxClientText),
	}
}

// AsInvalid returns what the error of a handshake or a Proof says against the client's certificate,
// or nil. err may be nil.
func AsInvalid(err error) *InvalidError {
	if invalid, ok := errors.AsType[*InvalidError](err); ok || err == nil {
		return invalid
	}
	text := err.Error()
	if !slices.ContainsFunc(unusableTexts, func(start string) bool { return strings.HasPrefix(text, start) }) {
		return nil
	}
	return &InvalidError{Reason: textfmt.Truncate(text, maxClientText)}
}

// unusableTexts begin the errors of package tls for a certificate that it cannot parse, or whose key it
// cannot use. These errors have no type.
var unusableTexts = []string{
	"tls: failed to parse client certificate",
	"tls: client certificate ",
	"tls: client sent certificate ",
	"tls: invalid signature by the client certificate",
}

// issuerSearch chooses the intermediate certificates that package x509 gets to see, so that trying all
// paths through them takes at most maxSignatures. It goes by names and key IDs, and checks no signature.
// Leaving a certificate out cannot admit anybody, since the client could have done that itself.
type issuerSearch struct {
	leaf       *x509.Certificate
	offered    []*x509.Certificate
	chosen     []*x509.Certificate
	isCutShort bool // a possible issuer was left out
}

// addIssuersOf chooses the possible issuers of c, each followed by its own. Those with the key ID that c
// names come first.
func (s *issuerSearch) addIssuersOf(c *x509.Certificate) {
	for _, hasKeyID := range []bool{true, false} {
		for _, issuer := range s.offered {
			if mayHaveIssued(issuer, c) && bytes.Equal(issuer.SubjectKeyId, c.AuthorityKeyId) == hasKeyID {
				s.add(issuer)
			}
		}
	}
}

func (s *issuerSearch) add(issuer *x509.Certificate) {
	if s.isCutShort || slices.ContainsFunc(s.chosen, issuer.Equal) {
		return
	}
	with := append(s.chosen, issuer)
	if signaturesAbove([]*x509.Certificate{s.leaf}, with) > maxSignatures {
		s.isCutShort = true
		return
	}
	s.chosen = with
	s.addIssuersOf(issuer)
}

// signaturesAbove returns how many signatures it may take to try every extension of path with
// intermediates. It stops counting once maxSignatures is exceeded.
func signaturesAbove(path, intermediates []*x509.Certificate) (n int) {
	for _, c := range intermediates {
		if n <= maxSignatures && mayHaveIssued(c, path[len(path)-1]) && !slices.Contains(path, c) {
			n += 1 + signaturesAbove(append(slices.Clip(path), c), intermediates)
		}
	}
	return n
}

func mayHaveIssued(issuer, c *x509.Certificate) bool {
	return bytes.Equal(issuer.RawSubject, c.RawIssuer)
}
