package policy_test

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"pen/proxy/internal/certs"
	"pen/proxy/internal/certs/certtest"
	"pen/proxy/internal/policy"
	"pen/state"
)

// loadTrust reads the client CAs of a service that has some.
func (s *site) loadTrust(sv *state.Service) *atomic.Pointer[certs.Store] {
	trust := new(atomic.Pointer[certs.Store])
	if sv.TLS.HasOwnCAs() {
		store, err := certs.New(slog.New(slog.DiscardHandler), sv, &certs.Tickets{}, nil)
		if err != nil {
			s.t.Fatal(err)
		}
		trust.Store(store)
	}
	return trust
}

// shakeHands gives the connection TLS. who is shown if the listener or the name's target asks, and may be nil.
// The proof names no CAs, so that each target verifies it anew.
func (c *conn) shakeHands(name string, who *certtest.Cert) *certs.Proof {
	shown := &tls.ConnectionState{ServerName: name}
	question := certs.Question{Listener: &c.site.backends["front"].Spec().TLS, Target: c.entry.DemandFor(name)}
	var proof *certs.Proof
	if question.Listener.AsksClients() || question.Target != nil {
		if who != nil {
			shown.PeerCertificates = []*x509.Certificate{who.X509}
			shown.VerifiedChains = [][]*x509.Certificate{shown.PeerCertificates}
		}
		proof = certs.NewProof(question, shown)
	}
	c.SetTLS(shown, proof, question.Listener)
	return proof
}

func TestATargetJudgesTheCertificateOfEachRequest(t *testing.T) {
	dir, staff, others := t.TempDir(), certtest.NewAuthority(t, "staff", nil), certtest.NewAuthority(t, "others", nil)
	ann, revoked, bob := staff.Issue("ann"), staff.Issue("eve"), others.Issue("bob")
	ofStaff := "; ssl_ca_file " + certtest.WriteFile(t, dir, "staff.pem", staff.PEM())
	ofOthers := "; ssl_ca_file " + certtest.WriteFile(t, dir, "others.pem", others.PEM())
	list := "; ssl_crl_file " + certtest.WriteFile(t, dir, "list.pem", staff.CRL(1, revoked))
	const (
		front   = server + "; acme a.test; header request set Who $client_cert_subject; route admin.test admin; divert method PUT admin"
		admin   = "; service admin; " + server
		require = "; ssl_client_certificate require"
		request = "; ssl_client_certificate request"
	)
	byName, optional := front+admin+require+ofStaff+list, front+admin+request+ofStaff+list
	both := front + request + ofStaff + admin + require + ofStaff + list
	for _, c := range []struct {
		lines, name string
		who         *certtest.Cert
		line, host  string
		want        string
		isTold      bool
		reconnects  bool
	}{
		{byName, "admin.test", ann, "GET /", "admin.test", "admin /", true, false},
		{byName, "admin.test", ann, "GET /", "www.test", "front /", false, false},
		{byName, "www.test", ann, "GET /", "admin.test", "421 front", false, false},
		{byName, "admin.test", ann, "PUT /", "www.test", "421 front", false, false},
		{byName, "www.test", ann, "PUT /", "www.test", "421 front", false, true},
		{byName, "admin.test", bob, "GET /", "admin.test", "421 front", false, true},
		{optional, "www.test", nil, "GET /", "admin.test", "421 front", false, false},
		{both, "www.test", ann, "PUT /", "www.test", "admin /", true, false},
		{both, "www.test", ann, "GET /", "admin.test", "admin /", true, false},
		{both, "www.test", nil, "GET /", "admin.test", "421 front", false, false},
		{both, "admin.test", revoked, "GET /", "admin.test", "403 admin", false, true},
		{both, "admin.test", revoked, "GET /", "www.test", "front /", true, false},
		{both, "admin.test", bob, "GET /", "admin.test", "403 admin", false, true},
		{both + "; respond 200", "admin.test", nil, "GET /", "admin.test", "403 admin", false, true},
		{front + request + ofStaff + admin + request + ofStaff + list, "www.test", revoked, "GET /", "admin.test", "403 admin", false, true},
		{front + request + ofStaff + admin + request + ofStaff + list, "www.test", nil, "GET /", "admin.test", "admin /", false, false},
		{front + request + ofOthers + admin + request + ofStaff, "admin.test", bob, "GET /", "admin.test", "admin /", false, false},
		{front + request + ofOthers + admin + require + ofStaff, "www.test", ann, "GET /", "admin.test", "421 front", false, false},
		{front + request + ofOthers + admin + require, "www.test", bob, "GET /", "admin.test", "admin /", true, false},
	} {
		s := newSite(t, c.lines)
		conn := s.connect(clerk)
		proof := conn.shakeHands(c.name, c.who)
		got := conn.send(c.line, "Host: "+c.host)
		what := c.lines + ": " + c.line + " for " + c.host + " on " + c.name
		equal(t, what, got.String(), c.want)
		equal(t, what+": reconnect", got.Reconnect, c.reconnects)
		if got.status == 0 {
			equal(t, what+": told", strings.Contains(got.head, "Who: CN="), c.isTold)
			equal(t, what+": sees", s.services[got.service].SeesCertificate(conn.entry, proof), c.isTold)
		}
		if got.status == 0 || got.status == 403 {
			equal(t, what+": as a stream", s.services[got.service].CheckStream(conn.entry, proof) == 0, got.status == 0)
		}
	}
}

func TestTheCertificateOfANameCoversItsPaths(t *testing.T) {
	dir, staff, others := t.TempDir(), certtest.NewAuthority(t, "staff", nil), certtest.NewAuthority(t, "others", nil)
	ann, revoked, bob := staff.Issue("ann"), staff.Issue("eve"), others.Issue("bob")
	ofStaff := "; ssl_ca_file " + certtest.WriteFile(t, dir, "staff.pem", staff.PEM())
	ofOthers := "; ssl_ca_file " + certtest.WriteFile(t, dir, "others.pem", others.PEM())
	list := "; ssl_crl_file " + certtest.WriteFile(t, dir, "list.pem", staff.CRL(1, revoked))
	const (
		front   = "acme a.test; header request set Who $client_cert_subject; route admin.test admin; route admin.test/api api; route www.test/api api"
		require = "; ssl_client_certificate require"
	)
	targets := "; service api; " + server + "; service admin; " + server + require + ofStaff + list
	for _, c := range []struct {
		ofListener, name string
		who              *certtest.Cert
		host, want       string
	}{
		{"", "admin.test", ann, "admin.test", "api /api"},
		{"", "www.test", nil, "www.test", "api /api"},
		{"", "www.test", nil, "admin.test", "421 front"},
		{"", "www.test", nil, "ADMIN.test.:443", "421 front"},
		{"", "", nil, "admin.test", "421 front"},
		{require + ofStaff, "www.test", ann, "admin.test", "api /api"},
		{require + ofStaff, "admin.test", revoked, "admin.test", "403 admin"},
		{require + ofStaff, "www.test", revoked, "admin.test", "403 admin"},
		{require + ofOthers, "admin.test", bob, "admin.test", "403 admin"},
		{require + ofOthers, "www.test", bob, "www.test", "api /api"},
	} {
		conn := newSite(t, front+c.ofListener+targets).connect(clerk)
		conn.shakeHands(c.name, c.who)
		got := conn.send("GET /api", "Host: "+c.host)
		what := c.ofListener + ": " + c.host + " on " + c.name
		equal(t, what, got.String(), c.want)
		if got.status == 0 {
			equal(t, what+": told", strings.Contains(got.head, "Who: CN="), c.ofListener != "")
		}
	}
}

func TestAPortWithoutTLSServesNoTargetThatRequiresACertificate(t *testing.T) {
	const (
		front   = server + "; route * admin; client_from X-Forwarded-For cdn"
		admin   = "; service admin; " + server
		require = "; ssl_client_certificate require"
		request = "; ssl_client_certificate request"
		secure  = "; service secure; listen 443; acme a.test; route * admin"
	)
	for lines, want := range map[string]string{
		front + admin + require:                                                       "403 admin",
		front + admin + request:                                                       "admin /",
		front + admin + require + "; redirect https":                                  "301 admin",
		front + "; redirect https" + admin + request:                                  "301 front",
		front + require + admin + require:                                             "admin /",
		front + require + admin + require + secure:                                    "403 admin",
		front + request + admin + request + secure:                                    "admin /",
		server + require + "; service secure; listen 443; acme a.test; route * front": "403 front",
	} {
		s := emptySite(t)
		s.answerChallenges()
		s.configure(lines)
		s.expect(want, clerk, "GET /")
		s.expect("200 front", clerk, "GET "+ownChallenge)
	}
	newSite(t, server+require+"; service secure; listen 443; acme a.test; route * front").expect("403 front", clerk, "GET /")
	newSite(t, front+"; redirect https"+admin+require).expect("403 admin", cdn, "GET /", "X-Forwarded-For: "+clerk, "X-Forwarded-Proto: https")
}

func TestAPortWithoutTLSServesNoPathOfANameThatRequiresACertificate(t *testing.T) {
	const (
		routes  = "route * admin; route */api api; route */.well-known/acme-challenge api"
		targets = "; service api; " + server + "; service admin; " + server + "; ssl_client_certificate require"
	)
	newSite(t, routes+targets).expect("403 admin", clerk, "GET /api")
	newSite(t, routes+"; redirect https"+targets).expect("301 front", clerk, "GET /api")
	newSite(t, routes+targets+"; redirect https").expect("301 admin", clerk, "GET /api")
	newSite(t, routes+targets).expect("api "+ownChallenge, clerk, "GET "+ownChallenge)
}

func TestWhoPassesThrough(t *testing.T) {
	const (
		front = "acme a.test; route vault.test vault passthrough; route www.test app"
		rest  = "; service app; " + server + "; service ssh; " + server + "; service vault; " + server
		ssh   = "; route @nontls ssh"
	)
	for _, c := range []struct {
		lines, client, name string
		want                any
		why                 policy.Reason
	}{
		{front + rest, clerk, "Vault.test", "vault", 0},
		{front + rest, clerk, "www.test", nil, 0},
		{front + rest, clerk, "", nil, 0},
		{front + ssh + rest, clerk, "", "ssh", 0},
		{front + ssh + rest, clerk, "vault.test", "vault", 0},
		{front + "; route * vault passthrough" + rest, clerk, "a,b", nil, 0},
		{front + "; client_acl office" + rest, stranger, "vault.test", nil, 0},
		{front + "; route b.test gone passthrough" + rest, clerk, "b.test", nil, policy.NoRoute},
		{front + "; body_max 1" + rest, clerk, "vault.test", nil, policy.PathDenied},
		{front + "; path /a deny" + rest, clerk, "vault.test", nil, policy.PathDenied},
		{front + "; maintenance except office" + rest, clerk, "vault.test", "vault", 0},
		{front + "; maintenance except office" + rest, stranger, "vault.test", nil, policy.Maintenance},
		{front + rest + "; maintenance", clerk, "vault.test", nil, policy.Maintenance},
	} {
		entry := newSite(t, c.lines).services["front"]
		equal(t, c.lines+": passes some", entry.PassesSome(), true)
		to, why := entry.PassThrough(netip.MustParseAddr(c.client), []byte(c.name), c.name != "")
		var got any
		if to != nil {
			got = to.Owner
		}
		equal(t, c.lines+": "+c.name, got, c.want)
		equal(t, c.lines+": reason for "+c.name, why, c.why)
	}
	s := newSite(t, front+rest)
	s.expect("421 front", clerk, "GET /", "Host: vault.test")
	equal(t, "an ended stream", s.services["front"].RouteByName(netip.MustParseAddr(clerk), []byte("vault.test"), true), nil)
	equal(t, "without such routes", newSite(t, "route * app"+rest).services["front"].PassesSome(), false)
}
