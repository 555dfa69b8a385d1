package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"slices"
)

// caCert is a certificate that others may come from.
type caCert struct {
	*x509.Certificate
	trust trustSettings
}

// parseAuthority reads a block of a PEM file. OpenSSL's own form, TRUSTED CERTIFICATE, has
// settings behind the certificate, which may be left out.
func parseAuthority(b *pem.Block) (a caCert, err error) {
	if b.Type != "TRUSTED CERTIFICATE" {
		a.Certificate, err = x509.ParseCertificate(b.Bytes)
		return a, err
	}
	var certificate asn1.RawValue
	rest, err := asn1.Unmarshal(b.Bytes, &certificate)
	if err != nil {
		return a, err
	}
	if a.Certificate, err = x509.ParseCertificate(certificate.FullBytes); err != nil || len(rest) == 0 {
		return a, err
	}
	if rest, err = asn1.Unmarshal(rest, &a.trust); err == nil && len(rest) > 0 {
		err = errors.New("there is something behind its trust settings")
	}
	return a, err
}

// trustSettings is the beginning of OpenSSL's X509_CERT_AUX: what a certificate is trusted
// for, and what not. A name and the like follow.
type trustSettings struct {
	Trust  []asn1.ObjectIdentifier `asn1:"optional,omitempty"`
	Reject []asn1.ObjectIdentifier `asn1:"optional,omitempty,tag:0"`
}

// What a certificate may be for.
var (
	serverAuth = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 1}
	clientAuth = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 2}
	anyUse     = asn1.ObjectIdentifier{2, 5, 29, 37, 0}
)

// allows reports whether certificates for a use may come from there, as OpenSSL
// decides it: a refusal comes first, and where something is named nothing else counts.
func (s *trustSettings) allows(use asn1.ObjectIdentifier) bool {
	covers := func(named asn1.ObjectIdentifier) bool { return named.Equal(use) || named.Equal(anyUse) }
	return !slices.ContainsFunc(s.Reject, covers) && (s.Trust == nil || slices.ContainsFunc(s.Trust, covers))
}
