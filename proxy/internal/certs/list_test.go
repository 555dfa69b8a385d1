package certs

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// labelled returns a template whose common name identifies it.
func labelled(label string, names ...string) *x509.Certificate {
	return &x509.Certificate{Subject: pkix.Name{CommonName: label}, DNSNames: names}
}

func (s *server) put(file string, c *x509.Certificate) string {
	return certtest.WriteFile(s.t, s.dir, file, certtest.Sign(s.t, c, s.root).Both())
}

// presents checks the label of the certificate for a host. With suites the client speaks TLS 1.2.
func (s *server) presents(host, want string, suites ...uint16) tls.ConnectionState {
	s.t.Helper()
	s.passes()
	cfg := &tls.Config{ServerName: host, InsecureSkipVerify: true, CipherSuites: suites}
	if suites != nil {
		cfg.MaxVersion = tls.VersionTLS12
	}
	c, err := s.try(cfg)
	if err != nil {
		s.t.Fatalf("%q: %v", host, err)
	}
	if got := c.ConnectionState().PeerCertificates[0].Subject.CommonName; got != want {
		s.t.Errorf("%q gets the certificate %q, want %q", host, got, want)
	}
	return c.ConnectionState()
}

func TestChoiceAmongCertificates(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	first := certtest.WriteFile(t, t.TempDir(), "with blank", certtest.SignKey(t, labelled("rsa", "a.test"), key, s.root).Both())
	expired := labelled("expired", "www.b.test", "old.b.test", "old.test")
	expired.NotAfter = time.Now().Add(-time.Minute)
	s.put("0.pem", expired)
	s.put("1.pem", labelled("wildcard", "*.b.test"))
	s.put("2.crt", labelled("exact", "WWW.b.test"))
	s.put("3.pem", labelled("later", "www.b.test"))
	s.put("4.pem.ecdsa", labelled("ecdsa", "a.test"))
	s.put("5.pem", labelled("common.test"))
	s.put("6.pem.bak", labelled("backup", "c.test"))
	s.text(state.OptTLSCertificate, first+state.PathSeparator+s.dir)
	for host, want := range map[string]string{
		"a.test": "ecdsa", "": "ecdsa", "c.test": "ecdsa", "b.test": "ecdsa", "x.y.b.test": "ecdsa", "www.B.test": "exact",
		"x.b.test": "wildcard", "old.b.test": "wildcard", "old.test": "expired", "common.test": "common.test",
	} {
		s.presents(host, want)
	}
	if got := s.FirstToExpire().Subject.CommonName; got != "expired" {
		t.Errorf("%s expires first", got)
	}
	const withRSA, withECDSA = tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
	s.presents("a.test", "rsa", withRSA)
	s.presents("c.test", "rsa", withRSA)
	s.presents("a.test", "ecdsa", withRSA, withECDSA)
	s.text(state.OptTLSCiphers, "ECDHE-RSA-AES128-GCM-SHA256")
	s.presents("a.test", "rsa", withRSA, withECDSA)
}

func TestDirectoryIsFollowed(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	certtest.WriteFile(t, s.dir, "broken.pem", nil)
	s.text(state.OptTLSCertificate, s.dir)
	sv := &state.Service{TLS: s.Store.set}
	if faults := Inspect(sv); len(faults) != 1 || !strings.Contains(faults[0].Err.Error(), "broken.pem") {
		t.Errorf("faults %v, want one for broken.pem", faults)
	}

	added := s.root.Issue("a.test")
	file := certtest.WriteFile(t, s.dir, "site.crt", added.PEM())
	s.presents("a.test", "localhost")
	certtest.WriteFile(t, s.dir, "site.key", added.KeyPEM())
	certtest.WriteFile(t, s.dir, "site.crt.ocsp", s.root.OCSPResponse(added.X509, added.X509.NotAfter))
	if s.presents("a.test", "a.test").OCSPResponse == nil {
		t.Error("nothing is stapled")
	}
	if got := KeyFiles(sv); len(got) != 1 || filepath.Base(got[0]) != "site.key" {
		t.Errorf("key files %v, want site.key", got)
	}
	s.put("site.crt", labelled("renamed", "b.test"))
	s.presents("b.test", "renamed")
	s.presents("a.test", "localhost")
	certtest.WriteFile(t, s.dir, "site.crt", added.PEM()[:100])
	s.presents("b.test", "renamed")
	if next, err := New(s.Store.log, sv, &Tickets{}, s.Store); err != nil || next.listed().byName["b.test"] == nil {
		t.Errorf("a change of settings loses the certificate whose file is damaged (error: %v)", err)
	}

	away := filepath.Join(t.TempDir(), "away")
	os.Rename(s.dir, away)
	s.presents("b.test", "renamed")
	if Check(sv, s.Store) != nil || Check(sv, nil) == nil {
		t.Error("want only a running service to do without its directory")
	}
	os.Rename(away, s.dir)

	os.Remove(file)
	s.presents("b.test", "localhost")
	os.Remove(filepath.Join(s.dir, "cert.pem"))
	s.presents("b.test", "localhost") // the last one stays
}

func TestDirectoryIsBounded(t *testing.T) {
	t.Parallel()
	for n, want := range map[int]string{0: "has no certificate file", 1: "0.pem", maxListed + 1: "the limit of 1024"} {
		dir := t.TempDir()
		for i := range n {
			certtest.WriteFile(t, dir, fmt.Sprint(i, ".pem"), nil)
		}
		if err := Check(&state.Service{TLS: state.TLS{Certificate: dir}}, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%d empty files: got %v, want %q", n, err, want)
		}
	}
}

func TestFilesAsToolsStoreThem(t *testing.T) {
	t.Parallel()
	s, live := newServer(t), t.TempDir()
	site := s.root.Issue("a.test")
	for name, text := range map[string][]byte{"cert.pem": site.PEM(), "chain.pem": s.root.PEM(), "fullchain.pem": append(site.PEM(), s.root.PEM()...), "privkey.pem": site.KeyPEM()} {
		certtest.WriteFile(t, live, name, text)
	}
	certtest.WriteFile(t, s.dir, "a.issuer.crt", s.root.PEM())
	certtest.WriteFile(t, s.dir, "ca.crt", site.PEM())
	faults := func() []Fault { return Inspect(&state.Service{TLS: s.Store.set}) }
	for _, second := range []string{filepath.Join(live, "fullchain.pem"), live} {
		s.text(state.OptTLSCertificate, s.dir+state.PathSeparator+second)
		if chain := s.presents("a.test", "a.test").PeerCertificates; len(chain) != 2 || faults() != nil {
			t.Errorf("%s: a chain of %d and faults %v, want 2 and none", second, len(chain), faults())
		}
	}
	if got := s.FileExpiries(); len(got) != 2 || !got["a.test"].Equal(site.X509.NotAfter) {
		t.Errorf("expiries %v, want those of localhost and a.test", got)
	}
	certtest.WriteFile(t, s.dir, "keyless.crt", site.PEM())
	if got := faults(); len(got) != 1 {
		t.Errorf("faults %v, want one for the site without a key", got)
	}
}
