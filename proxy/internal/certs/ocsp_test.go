package certs

import (
	"bytes"
	"crypto/x509"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

func (s *server) stapled() []byte { return s.connect(s.client()).ConnectionState().OCSPResponse }

func TestOnlyACurrentResponseForTheCertificateIsStapled(t *testing.T) {
	s := newServer(t)
	ca := certtest.NewAuthority(t, "intermediate", s.root)
	leaf := ca.Issue("localhost")
	later := time.Now().Add(time.Hour)
	for _, c := range []struct {
		name     string
		response []byte
		warning  string
	}{
		{"its own", ca.OCSPResponse(leaf.X509, later), ""},
		{"without an end", ca.OCSPResponse(leaf.X509, time.Time{}), ""},
		{"of its predecessor", ca.OCSPResponse(ca.Issue("localhost").X509, later), "no response matching"},
		{"of another CA", s.root.OCSPResponse(leaf.X509, later), "another CA"},
		{"of the CA's former key", certtest.NewAuthority(t, "intermediate", s.root).OCSPResponse(leaf.X509, later), "another CA"},
		{"expired", ca.OCSPResponse(leaf.X509, time.Now().Add(-time.Minute)), "expired on"},
		{"an error", []byte("\x30\x03\x0a\x01\x06"), "unauthorized"},
		{"a page", []byte("<html>"), "not a DER-encoded"},
	} {
		certtest.WriteFile(t, s.dir, "cert.pem", append(leaf.Both(), ca.PEM()...))
		s.text(state.OptTLSOCSP, certtest.WriteFile(t, s.dir, "ocsp", c.response))
		if got, want := bytes.Equal(s.stapled(), c.response), c.warning == ""; got != want {
			t.Errorf("%s: stapled: got %t, want %t", c.name, got, want)
		}
		faults := Inspect(&state.Service{TLS: s.Settings()})
		warned := len(faults) == 1 && faults[0].Warning && strings.Contains(faults[0].Err.Error(), c.warning)
		if warned != (c.warning != "") {
			t.Errorf("%s: got the faults %v, want the warning %q", c.name, faults, c.warning)
		}
	}
}

func TestARenewedCertificateLosesTheOldResponse(t *testing.T) {
	s := newServer(t)
	s.text(state.OptTLSOCSP, certtest.WriteFile(t, s.dir, "ocsp", s.responseFor(time.Hour)))
	if s.stapled() == nil {
		t.Fatal("nothing is stapled")
	}
	certtest.WriteFile(t, s.dir, "cert.pem", s.root.Issue("localhost").Both())
	s.passes()
	if s.stapled() != nil {
		t.Error("the old response is stapled to the new certificate")
	}
	certtest.WriteFile(t, s.dir, "ocsp", s.responseFor(time.Hour))
	s.passes()
	if s.stapled() == nil {
		t.Error("the new response is not stapled")
	}
}

func TestStaplingEndsWhenTheResponseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.text(state.OptTLSOCSP, certtest.WriteFile(t, s.dir, "ocsp", s.responseFor(time.Minute)))
		certtest.WriteFile(t, s.dir, "ocsp", []byte("the response in use stays"))
		time.Sleep(59 * time.Second)
		if s.stapled() == nil {
			t.Error("nothing is stapled before the expiry")
		}
		time.Sleep(2 * time.Second)
		if s.stapled() != nil {
			t.Error("an expired response is stapled")
		}
	})
}

// responseFor returns a response for the certificate that is served now, which is valid for that long.
func (s *server) responseFor(d time.Duration) []byte {
	leaf := s.connect(s.client()).ConnectionState().PeerCertificates[0]
	return s.root.OCSPResponse(leaf, time.Now().Add(d))
}

func FuzzStaple(f *testing.F) {
	root := certtest.NewAuthority(f, "root", nil)
	leaf := root.Issue("localhost")
	pair := leaf.Pair()
	pair.Leaf = leaf.X509
	pair.Certificate = append(pair.Certificate, root.X509.Raw)
	f.Add([]byte("\x30\x03\x0a\x01\x06"))
	f.Add(root.OCSPResponse(leaf.X509, time.Time{}))
	f.Add(root.OCSPResponse(&x509.Certificate{SerialNumber: root.X509.SerialNumber}, time.Time{}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if checkOCSP(b, &pair) == nil && !bytes.Contains(b, leaf.X509.SerialNumber.Bytes()) {
			t.Errorf("%x is taken for a response for the certificate", b)
		}
	})
}
