package proxy

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"strings"
	"testing"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

func TestTLSLogSaysWhyAClientCertificateIsRefused(t *testing.T) {
	var log bytes.Buffer
	s := newSafe(t, Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, startServer(t, loopback, echo))
	s.text(state.OptTLSCAFile, certtest.WriteFile(t, s.dir, "ca.pem", s.root.PEM()))
	s.set(state.OptTLSClient, state.Int(int(state.ClientCertificateRequired)))
	forServers := certtest.Sign(t, &x509.Certificate{
		Subject:     pkix.Name{CommonName: "www"},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, s.root)
	for _, shown := range [][]tls.Certificate{nil, {forServers.Pair()}, {forServers.Pair()}} {
		cfg := s.client()
		cfg.Certificates = shown
		cfg.MaxVersion = tls.VersionTLS12 // its client hears of the refusal during the handshake
		c := tls.Client(s.dial(), cfg)
		if c.Handshake() == nil {
			t.Error("the handshake succeeds")
		}
		c.Close()
	}
	s.refused(HandshakeFailed, 3)
	if err := s.stop(); err != nil {
		t.Fatal(err)
	}
	text := log.String()
	if strings.Count(text, "client certificate refused") != 1 || !strings.Contains(text, "subject=www") || !strings.Contains(text, "incompatible key usage") {
		t.Errorf("want one line with the subject and the reason:\n%s", text)
	}
}

// The listener admits the client, so only the target can say what is wrong with it.
func TestTLSLogSaysWhyATargetRefusesACertificate(t *testing.T) {
	for isHTTP, refusal := range map[bool]string{true: "403", false: noHandshake} {
		var log bytes.Buffer
		s := &namedSite{safe: newSafe(t, Options{Log: slog.New(slog.NewTextHandler(&log, nil))})}
		staff, customers := certtest.NewAuthority(t, "staff", nil), certtest.NewAuthority(t, "customers", nil)
		s.set(state.OptHTTP, state.Bool(isHTTP))
		s.addTarget(adminName, "admin")
		s.demand("admin", state.ClientCertificateRequired, staff)
		s.demand("", state.ClientCertificateRequest, staff, customers)
		bob := certtest.Sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: "bob\nlevel=ERROR"}}, customers)
		for range 3 {
			s.visit(adminName, bob, "http/1.1").want(t, adminName, refusal)
		}
		if err := s.stop(); err != nil {
			t.Fatal(err)
		}
		text := log.String()
		if strings.Count(text, "unknown authority") != 1 || !strings.Contains(text, "bob") || strings.Contains(text, "\nlevel=ERROR") {
			t.Errorf("http %t: want one line with the subject and the reason:\n%s", isHTTP, text)
		}
	}
}
