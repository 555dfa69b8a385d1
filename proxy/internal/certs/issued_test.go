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

func TestAHostKeepsItsCertificateUntilTheOrderedOneExists(t *testing.T) {
	t.Parallel()
	var store *Store
	issued := map[string]*tls.Certificate{}
	for _, step := range []struct{ file, acme, issue, want string }{
		{file: certtest.WriteFile(t, t.TempDir(), "site.pem", certtest.Sign(t, labelled("file", "www.a.test"), nil).Both()), want: "file"},
		{acme: "www.a.test", want: "file"},
		{acme: "b.test www.a.test", issue: "b.test", want: "file"},
		{acme: "b.test www.a.test", issue: "www.a.test", want: "www.a.test"},
		{acme: "b.test *.a.test", want: "www.a.test"},
		{acme: "b.test *.a.test", issue: "*.a.test", want: "*.a.test"},
		{acme: "b.test", want: "b.test"},
	} {
		sv := &state.Service{TLS: state.TLS{Certificate: step.file, ACME: step.acme}}
		var err error
		if store, err = New(slog.New(slog.DiscardHandler), sv, &Tickets{}, store); err != nil {
			t.Fatal(err)
		}
		if step.issue != "" {
			issued[step.issue] = &tls.Certificate{Leaf: certtest.Sign(t, labelled(step.issue, step.issue), nil).X509}
		}
		store.SetIssued(issued, nil)
		config, err := store.configForClient(&tls.ClientHelloInfo{ServerName: "www.a.test"})
		if err != nil {
			t.Fatalf("%+v: %v", step, err)
		}
		if got := config.Certificates[0].Leaf.Subject.CommonName; got != step.want {
			t.Errorf("%+v: got %s", step, got)
		}
	}
}
