package certs

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// demandOf returns the demand of a target that requires a certificate from ca.
func demandOf(t *testing.T, ca *certtest.Cert) *Demand {
	t.Helper()
	sv := &state.Service{Name: "admin"}
	sv.TLS.Client = state.ClientCertificateRequired
	sv.TLS.CAFile = certtest.WriteFile(t, t.TempDir(), "ca.pem", ca.PEM())
	store, err := New(slog.New(slog.DiscardHandler), sv, &Tickets{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	d := &Demand{Service: sv.Name, Settings: sv.TLS, Trust: new(atomic.Pointer[Store])}
	d.Trust.Store(store)
	return d
}

// proofOf returns the proof of a client of ca, whom a listener with these settings has verified.
func proofOf(ca *certtest.Cert, listener *state.TLS) *Proof {
	leaf := ca.Issue("ann").X509
	return NewProof(Question{Listener: listener}, &tls.ConnectionState{
		PeerCertificates: []*x509.Certificate{leaf},
		VerifiedChains:   [][]*x509.Certificate{{leaf, ca.X509}},
	})
}

func TestAProofIsVerifiedOnceForEachSetOfCAs(t *testing.T) {
	staff, listener := certtest.NewAuthority(t, "staff", nil), &state.TLS{}
	d, p := demandOf(t, staff), proofOf(staff, listener)
	for request := range 3 {
		if err := p.Check(d, listener); err != nil {
			t.Fatalf("request %d: %v", request, err)
		}
		clear(p.Leaf().Signature) // another verification would fail
	}
	if got := len(slices.Collect(p.Admissions())); got != 1 {
		t.Errorf("got %d admissions, want 1", got)
	}
	if p.Check(demandOf(t, certtest.NewAuthority(t, "others", nil)), listener) == nil {
		t.Error("the verdict has outlived its CAs")
	}
}

// A client that only a target has asked was verified by that target's CAs, whatever the listener has now.
func TestATargetWithoutCAsTrustsOnlyWhatTheListenerHasVerified(t *testing.T) {
	staff := certtest.NewAuthority(t, "staff", nil)
	asking := &state.TLS{Certificate: "a.pem", CAFile: "ca.pem", Client: state.ClientCertificateRequest}
	d := &Demand{Settings: state.TLS{Client: state.ClientCertificateRequired}, Trust: new(atomic.Pointer[Store])}
	if err := proofOf(staff, asking).Check(d, asking); err != nil {
		t.Errorf("a client that the listener has asked: %v", err)
	}
	if proofOf(staff, &state.TLS{Certificate: "a.pem"}).Check(d, asking) == nil {
		t.Error("a client from before the listener asked is admitted")
	}
}
