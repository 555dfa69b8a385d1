package certs

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"strings"
	"testing"
	"time"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

func TestTheChoiceBetweenIssuedCertificatesAndFiles(t *testing.T) {
	t.Parallel()
	// A name that ends in ! has expired.
	sign := func(label, name string) *certtest.Cert {
		name, expired := strings.CutSuffix(name, "!")
		c := labelled(label, name)
		if expired {
			c.NotAfter = time.Now().Add(-time.Minute)
		}
		return certtest.Sign(t, c, nil)
	}
	for _, c := range []struct{ issued, file, want string }{
		{"www.a.test", "www.a.test", "www.a.test"},
		{"www.a.test!", "www.a.test", "file"},
		{"www.a.test!", "*.a.test", "file"},
		{"www.a.test!", "www.a.test!", "www.a.test!"},
		{"www.a.test!", "b.test", "www.a.test!"},
		{"*.a.test www.a.test", "", "www.a.test"},
		{"www.a.test! *.a.test", "b.test", "*.a.test"},
		{"*.a.test", "*.a.test", "*.a.test"},
		{"*.a.test", "www.a.test", "file"},
		{"*.a.test", "www.a.test!", "*.a.test"},
		{"*.test *.www.a.test", "b.test", "file"},
		{"b.test! c.test d.test", "", "c.test"},
	} {
		sv, issued := &state.Service{}, map[string]*tls.Certificate{}
		sv.TLS.ACME = strings.ReplaceAll(c.issued, "!", "")
		if c.file != "" {
			sv.TLS.Certificate = certtest.WriteFile(t, t.TempDir(), "site.pem", sign("file", c.file).Both())
		}
		for name := range strings.FieldsSeq(c.issued) {
			leaf := sign(name, name).X509
			issued[leaf.DNSNames[0]] = &tls.Certificate{Certificate: [][]byte{leaf.Raw}, Leaf: leaf}
		}
		store, err := New(slog.New(slog.DiscardHandler), sv, &Tickets{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		store.SetIssued(issued, nil)
		config, err := store.configForClient(&tls.ClientHelloInfo{ServerName: "WWW.A.test"})
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := x509.ParseCertificate(config.Certificates[0].Certificate[0]); got.Subject.CommonName != c.want {
			t.Errorf("%+v: got %s", c, got.Subject.CommonName)
		}
	}
}
