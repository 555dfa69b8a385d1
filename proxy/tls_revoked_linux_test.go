package proxy

import (
	"crypto/tls"
	"io"
	"testing"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// The list changes on disk, without a reload.
func TestRevokedClientLosesConnectionAndSession(t *testing.T) {
	s := newSafe(t, Options{Loops: 2}, startServer(t, loopback, echo))
	s.text(state.OptTLSCAFile, certtest.WriteFile(t, s.dir, "ca.pem", s.root.PEM()))
	s.text(state.OptTLSCRLFile, certtest.WriteFile(t, s.dir, "crl.pem", s.root.CRL(1)))
	s.set(state.OptTLSClient, state.Int(int(state.ClientCertificateRequest)))
	resumed := func(who *certtest.Cert, version uint16) (*tls.Config, *tls.Conn) {
		cfg := s.client()
		cfg.Certificates, cfg.MaxVersion, cfg.ClientSessionCache = []tls.Certificate{who.Pair()}, version, tls.NewLRUClientSessionCache(1)
		exchange(t, s.connect(cfg), "first")
		c := s.connect(cfg)
		if exchange(t, c, "second"); !c.ConnectionState().DidResume {
			t.Fatal("the session was not resumed")
		}
		return cfg, c
	}
	ann := s.root.Issue("ann")
	old, _ := resumed(ann, tls.VersionTLS12)
	modern, open := resumed(ann, tls.VersionTLS13)
	_, bob := resumed(s.root.Issue("bob"), tls.VersionTLS13)

	certtest.WriteFile(t, s.dir, "crl.pem", s.root.CRL(2, ann))
	s.refused(Revoked, 4)
	if _, err := io.ReadAll(open); err == nil || timedOut(err) {
		t.Errorf("the open connection ends with %v, want a reset", err)
	}
	for _, cfg := range []*tls.Config{old, modern} {
		c, _ := s.try(cfg)
		io.WriteString(c, "x")
		if _, err := c.Read(make([]byte, 1)); err == nil {
			t.Errorf("version %x: a revoked client is served", cfg.MaxVersion)
		}
	}
	s.refused(Revoked, 6)
	exchange(t, bob, "another client stays")
	exchange(t, s.connect(s.client()), "so does one without a certificate")
}
