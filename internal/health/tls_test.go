package health

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

func TestOldServersPassTheTLSCheck(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "localhost"}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		suite      uint16
		host, want string
	}{
		{tls.TLS_RSA_WITH_AES_256_GCM_SHA384, "", ""},
		{tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256, "", ""},
		{tls.TLS_RSA_WITH_RC4_128_SHA, "", "TLS handshake: remote error: handshake failure"},
		{tls.TLS_RSA_WITH_AES_256_GCM_SHA384, "localhost", "its certificate has no subject alternative name"},
	} {
		s := &Server{Host: c.host, Dial: func(context.Context, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go func() {
				defer theirs.Close()
				_, _ = io.Copy(io.Discard, tls.Server(theirs, &tls.Config{
					Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
					MaxVersion:   tls.VersionTLS12,
					CipherSuites: []uint16{c.suite},
				}))
			}()
			return ours, nil
		}}
		if got, _ := result(t, s, "tls"); (got == "") != (c.want == "") || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s, host %q: got %q, want %q", tls.CipherSuiteName(c.suite), c.host, got, c.want)
		}
	}
}

func TestAClockThatJumpsEndsNoCertificate(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC) }
	certificate := &x509.Certificate{NotBefore: day(10), NotAfter: day(20)}
	for _, c := range []struct {
		name        string
		now, steady int
		counts      bool
	}{
		{"set ahead", 25, 15, true},
		{"set back", 5, 15, true},
		{"wrong at the start", 15, 1, true},
		{"wrong at the start, expired", 25, 1, false},
		{"expired", 25, 25, false},
		{"not yet", 5, 5, false},
	} {
		if err := outOfDate(certificate, day(c.now), day(c.steady)); (err == nil) != c.counts {
			t.Errorf("%s: got %v", c.name, err)
		}
	}
}
