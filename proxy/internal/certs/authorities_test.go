package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"testing"

	"pen/proxy/internal/certs/certtest"
)

// trusted is a certificate in OpenSSL's own form, with a name behind its settings.
func trusted(t testing.TB, cert []byte, trust, reject []asn1.ObjectIdentifier) *pem.Block {
	t.Helper()
	aux, err := asn1.Marshal(struct {
		Trust  []asn1.ObjectIdentifier `asn1:"optional,omitempty"`
		Reject []asn1.ObjectIdentifier `asn1:"optional,omitempty,tag:0"`
		Alias  string                  `asn1:"utf8"`
	}{trust, reject, "ours"})
	if err != nil {
		t.Fatal(err)
	}
	return &pem.Block{Type: "TRUSTED CERTIFICATE", Bytes: append(append([]byte(nil), cert...), aux...)}
}

func TestAuthoritiesInOpenSSLsForm(t *testing.T) {
	cert := certtest.NewAuthority(t, "root", nil).X509.Raw
	type uses = []asn1.ObjectIdentifier
	for _, c := range []struct {
		trust, reject uses
		barred        bool
	}{
		{nil, nil, false},
		{uses{clientAuth}, nil, false},
		{uses{serverAuth, anyUse}, nil, false},
		{uses{serverAuth}, nil, true},
		{nil, uses{serverAuth}, false},
		{nil, uses{clientAuth}, true},
		{uses{clientAuth}, uses{anyUse}, true},
	} {
		a, err := parseAuthority(trusted(t, cert, c.trust, c.reject))
		if err != nil || string(a.Raw) != string(cert) || !a.trust.allows(clientAuth) != c.barred {
			t.Errorf("trust %v reject %v: barred %v, %v; want %v", c.trust, c.reject, !a.trust.allows(clientAuth), err, c.barred)
		}
	}
	if a, err := parseAuthority(&pem.Block{Type: "TRUSTED CERTIFICATE", Bytes: cert}); err != nil || !a.trust.allows(clientAuth) {
		t.Errorf("without settings: barred %v, %v", !a.trust.allows(clientAuth), err)
	}
}

// Package tls would verify clients against the system's CAs if there were no pool.
func TestWithoutAnAuthorityForClientsNobodyIsAdmitted(t *testing.T) {
	rejected := caCert{
		Certificate: certtest.NewAuthority(t, "root", nil).X509,
		trust:       trustSettings{Reject: []asn1.ObjectIdentifier{clientAuth}},
	}
	for _, authorities := range [][]caCert{nil, {rejected}} {
		var b bundle
		b.setClientCAs(authorities)
		if !b.authorities.Equal(x509.NewCertPool()) {
			t.Errorf("with %d authorities: want an empty pool", len(authorities))
		}
	}
}

// Whatever is behind a certificate, it is that certificate or an error.
func FuzzAuthority(f *testing.F) {
	cert := certtest.NewAuthority(f, "root", nil).X509.Raw
	f.Add(trusted(f, cert, nil, []asn1.ObjectIdentifier{clientAuth}).Bytes[len(cert):])
	f.Add([]byte{0x30, 0})
	f.Add([]byte{0x30, 0x80, 0, 0})
	f.Fuzz(func(t *testing.T, behind []byte) {
		a, err := parseAuthority(&pem.Block{Type: "TRUSTED CERTIFICATE", Bytes: append(append([]byte(nil), cert...), behind...)})
		if err == nil && string(a.Raw) != string(cert) {
			t.Error("another certificate")
		}
		_, _ = parseAuthority(&pem.Block{Type: "TRUSTED CERTIFICATE", Bytes: behind})
	})
}
