package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// namedSite is a listener for *.a.test with the targets www and admin. admin asks for certificates from
// staff. Each server answers with its name and the subject that it was told.
type namedSite struct {
	*safe
	staff *certtest.Cert
	ann   *certtest.Cert
}

const (
	wwwName   = "www.a.test"
	adminName = "admin.a.test"

	noHandshake = "no handshake"
)

func newNamedSite(t *testing.T, mode state.ClientCertificate) *namedSite {
	staff := certtest.NewAuthority(t, "staff", nil)
	return newNamedSiteOf(t, mode, staff)
}

func newNamedSiteOf(t *testing.T, mode state.ClientCertificate, staff *certtest.Cert) *namedSite {
	s := &namedSite{safe: newSafe(t, Options{}), staff: staff, ann: staff.Issue("ann")}
	s.text(state.OptTLSCertificate, certtest.WriteFile(t, s.dir, "all.pem", s.root.Issue("*.a.test").Both()))
	s.set(state.OptHTTP, state.Bool(true))
	s.rule("", "request set X-Who $client_cert_subject")
	s.addTarget(wwwName, "www")
	s.addTarget(adminName, "admin")
	s.demand("admin", mode, staff)
	return s
}

func (s *namedSite) addTarget(pattern, service string) {
	s.route(pattern, service, webServer(s.t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, service, " ", r.Header.Get("X-Who"))
	})...)
}

// demand makes a service ask for certificates from some CAs.
func (s *namedSite) demand(service string, mode state.ClientCertificate, cas ...*certtest.Cert) {
	s.apply(
		setIn(service, state.OptTLSCAFile, state.Text(s.writeCAs(service, cas...))),
		setIn(service, state.OptTLSClient, state.Int(int(mode))),
	)
}

func (s *namedSite) writeCAs(service string, cas ...*certtest.Cert) string {
	var text []byte
	for _, ca := range cas {
		text = append(text, ca.PEM()...)
	}
	return certtest.WriteFile(s.t, s.dir, service+"-ca.pem", text)
}

func (s *namedSite) revoke(service string, number int64, revoked ...*certtest.Cert) {
	s.textIn(service, state.OptTLSCRLFile, certtest.WriteFile(s.t, s.dir, service+".crl", s.staff.CRL(number, revoked...)))
}

// A visitor is one connection to a namedSite.
type visitor struct {
	*tls.Conn
	wasAsked bool
	in       *bufio.Reader
	h2       *http.ClientConn
}

// visitorConfig returns the configuration of a client that shows who whatever CAs it is asked for. who may
// be nil.
func visitorConfig(name string, who *certtest.Cert, protocol string) *tls.Config {
	cfg := &tls.Config{ServerName: name, InsecureSkipVerify: true, NextProtos: []string{protocol}}
	cfg.Certificates = []tls.Certificate{{}}
	if who != nil {
		cfg.Certificates[0] = who.Pair()
	}
	return cfg
}

func (s *namedSite) visit(name string, who *certtest.Cert, protocol string) *visitor {
	return s.visitWith(visitorConfig(name, who, protocol))
}

func (s *namedSite) visitWith(cfg *tls.Config) *visitor {
	v := &visitor{}
	cfg = cfg.Clone()
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		v.wasAsked = true
		return &cfg.Certificates[0], nil
	}
	v.Conn, _ = s.try(cfg) // get reports a failure
	v.in = bufio.NewReader(v.Conn)
	if v.ConnectionState().NegotiatedProtocol == "h2" {
		transport := http.Transport{
			DialTLSContext:    func(context.Context, string, string) (net.Conn, error) { return v.Conn, nil },
			ForceAttemptHTTP2: true,
		}
		v.h2, _ = transport.NewClientConn(s.t.Context(), "https", "site.test:443")
	}
	s.t.Cleanup(func() { v.Close() })
	return v
}

// get returns the body of a response with status 200, any other status, or noHandshake.
func (v *visitor) get(url string) string {
	request, _ := http.NewRequest(http.MethodGet, "https://"+url, nil)
	response, err := v.roundTrip(request)
	if err != nil {
		return noHandshake
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Sprint(response.StatusCode)
	}
	return strings.TrimSpace(string(body))
}

func (v *visitor) roundTrip(request *http.Request) (*http.Response, error) {
	if v.h2 != nil {
		return v.h2.RoundTrip(request)
	}
	if err := request.Write(v); err != nil {
		return nil, err
	}
	return http.ReadResponse(v.in, request)
}

func (v *visitor) want(t *testing.T, url, want string) {
	t.Helper()
	if got := v.get(url); got != want {
		t.Errorf("%s on a connection for %q: got %q, want %q", url, v.ConnectionState().ServerName, got, want)
	}
}

func withEachALPN(t *testing.T, test func(t *testing.T, protocol string)) {
	t.Run("HTTP1", func(t *testing.T) { test(t, "http/1.1") })
	t.Run("HTTP2", func(t *testing.T) { test(t, "h2") })
}

func TestOnlyTheNameOfATargetIsAskedForACertificate(t *testing.T) {
	withEachALPN(t, func(t *testing.T, protocol string) {
		for mode, withoutOne := range map[state.ClientCertificate]string{
			state.ClientCertificateRequired: noHandshake,
			state.ClientCertificateRequest:  "admin",
		} {
			t.Run(state.OptTLSClient.Words()[mode], func(t *testing.T) {
				s := newNamedSite(t, mode)
				s.apply(state.SetRoute{Pattern: "ops.a.test", To: "admin"})
				stranger := certtest.NewAuthority(t, "staff", nil).Issue("ann")
				for _, c := range []struct {
					name       string
					who        *certtest.Cert
					host, want string
				}{
					{adminName, s.ann, adminName, "admin CN=ann"},
					{"ADMIN.a.test", s.ann, adminName + ".:443", "admin CN=ann"},
					{adminName, nil, adminName, withoutOne},
					{adminName, stranger, adminName, noHandshake},
					{adminName, s.ann, wwwName, "www"},
					{wwwName, s.ann, wwwName, "www"},
					{wwwName, s.ann, adminName, "421"},
					{"", s.ann, adminName, "421"},
					{"ops.a.test", s.ann, adminName, "421"},
				} {
					v := s.visit(c.name, c.who, protocol)
					v.want(t, c.host, c.want)
					if want := c.name != wwwName && c.name != ""; v.wasAsked != want {
						t.Errorf("%q was asked for a certificate: %t, want %t", c.name, v.wasAsked, want)
					}
				}
			})
		}
	})
}

func TestAReusedConnectionReachesNoProtectedName(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	v := s.visit(wwwName, s.ann, "h2")
	v.want(t, wwwName, "www")
	v.want(t, adminName, "421")
	v.want(t, wwwName, "www")
	kept := s.visit(wwwName, s.ann, "http/1.1")
	kept.want(t, wwwName, "www")
	kept.want(t, adminName, "421")
}

func TestASecondWayNeedsTheTargetsCertificate(t *testing.T) {
	withEachALPN(t, func(t *testing.T, protocol string) {
		s := newNamedSite(t, state.ClientCertificateRequired)
		s.server(0, site(t, "own"), nil)
		s.addTarget(adminName+"/vault", "vault")
		s.demand("vault", state.ClientCertificateRequired, certtest.NewAuthority(t, "others", nil))
		s.apply(
			state.SetRoute{Pattern: wwwName + "/admin", To: "admin"},
			state.SetDivert{Rule: state.Divert{Condition: state.Condition{Header: "Host", Text: "other"}, To: "admin"}},
		)
		s.visit(wwwName, s.ann, protocol).want(t, wwwName+"/admin", "421")
		s.visit("other.a.test", s.ann, protocol).want(t, "other.a.test", "421")
		s.visit(adminName, s.ann, protocol).want(t, adminName+"/vault", "421")

		// A listener that asks lets the target judge each request.
		customers := certtest.NewAuthority(t, "customers", nil)
		bob := customers.Issue("bob")
		s.demand("", state.ClientCertificateRequest, s.staff, customers)
		for _, url := range []string{wwwName + "/admin", "other.a.test"} {
			name, _ := state.SplitPattern(url)
			s.visit(name, s.ann, protocol).want(t, url, "admin CN=ann")
			s.visit(name, bob, protocol).want(t, url, "403")
			s.visit(name, nil, protocol).want(t, url, "403")
		}
		s.visit(wwwName, bob, protocol).want(t, wwwName, "www CN=bob")
		s.visit(adminName, bob, protocol).want(t, adminName, "403")
		s.visit(adminName, nil, protocol).want(t, adminName, noHandshake)
		s.demand("admin", state.ClientCertificateRequest, s.staff)
		s.visit(adminName, bob, protocol).want(t, adminName, "admin")

		// Both apply.
		s.demand("", state.ClientCertificateRequired, customers)
		s.reloadFiles()
		s.visit(adminName, s.ann, protocol).want(t, adminName, noHandshake)
	})
}

func (s *namedSite) reloadFiles() {
	s.t.Helper()
	if err := s.ReloadFiles(); err != nil {
		s.t.Fatal(err)
	}
}

func TestATargetWithoutCAsTakesThoseOfItsListener(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	s.textIn("admin", state.OptTLSCAFile, "")
	s.visit(adminName, s.ann, "h2").want(t, adminName, noHandshake)
	s.demand("", state.ClientCertificateRequest, s.staff)
	s.visit(wwwName, s.ann, "h2").want(t, adminName, "admin CN=ann")
	s.visit(wwwName, nil, "h2").want(t, adminName, "421")
}

func TestATargetWhoseCAsAreUnreadableAdmitsNobody(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	open := s.visit(adminName, s.ann, "h2")
	open.want(t, adminName, "admin CN=ann")
	s.mu.Lock() // a proposal of the proxy, such as a ticket key, would bring the former view back
	defer s.mu.Unlock()
	view, err := s.view().Preview(state.Command{Ops: []state.Op{setIn("admin", state.OptTLSCAFile, state.Text(s.dir+"/gone"))}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Prepare(view); err == nil || !strings.Contains(err.Error(), "service admin") {
		t.Errorf("Prepare: got %v, want an error about service admin", err)
	}
	if err := s.Configure(view); err == nil {
		t.Error("Configure reports no error")
	}
	open.want(t, adminName, "421")
	s.visit(adminName, s.ann, "h2").want(t, adminName, noHandshake)
	s.visit(wwwName, nil, "h2").want(t, wwwName, "www")
}

func TestAPortWithoutTLSOnlyRedirectsToAProtectedName(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	s.passThrough("vault.a.test")
	s.apply(state.AddService{Service: "plain"}, listenIn("plain", loopback), setIn("plain", state.OptHTTP, state.Bool(true)))
	s.apply(
		state.SetRoute{Service: "plain", Pattern: adminName, To: "admin"},
		state.SetRoute{Service: "plain", Pattern: wwwName, To: "www"},
		state.SetRoute{Service: "plain", Pattern: "vault.a.test", To: "vault", Passthrough: true},
	)
	want := func(service, host string, status int) {
		t.Helper()
		c, err := net.Dial("tcp", s.Address(service))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		io.WriteString(c, requestFor(host+"/"))
		if got := headStatus(t, bufio.NewReader(c), ""); got != status {
			t.Errorf("%s at service %s: got status %d, want %d", host, service, got, status)
		}
	}
	want("plain", adminName, 403)
	want("plain", "vault.a.test", 421)
	s.apply(setIn("plain", state.OptTLSClient, state.Int(int(state.ClientCertificateRequired)))) // as from defaults
	want("plain", adminName, 403)
	s.apply(setIn("plain", state.OptRedirect, state.Int(443)))
	want("plain", adminName, 301)
	want("plain", "vault.a.test", 301)
	want("plain", wwwName, 200)

	s.apply(listenIn("admin", "127.0.0.2:0"), setIn("admin", state.OptHTTP, state.Bool(true)))
	want("admin", adminName, 403)

	// No listener with TLS leads there any more, so the line of defaults is idle.
	s.apply(state.SetRoute{Pattern: adminName})
	want("plain", adminName, 200)
}

func TestAChangeReachesOpenConnections(t *testing.T) {
	withEachALPN(t, func(t *testing.T, protocol string) {
		s := newNamedSite(t, state.ClientCertificateRequired)
		others := certtest.NewAuthority(t, "others", nil)
		staff, public := s.visit(adminName, s.ann, protocol), s.visit(wwwName, s.ann, protocol)
		public.want(t, wwwName, "www")

		s.writeCAs("admin", s.staff, others)
		s.reloadFiles()
		staff.want(t, adminName, "admin CN=ann")
		s.writeCAs("admin", others)
		eventually(t, "the new CAs without a reload", func() bool {
			return s.visit(adminName, others.Issue("bob"), protocol).get(adminName) == "admin CN=bob" &&
				s.visit(adminName, s.ann, protocol).get(adminName) == noHandshake
		})
		staff.want(t, adminName, "421")

		s.apply(state.SetRoute{Pattern: wwwName, To: "admin"})
		public.want(t, wwwName, "421")
		if public.h2 != nil {
			eventually(t, "a GOAWAY", func() bool { return public.h2.Available() == 0 })
		}
	})
}

func TestATargetsRevocationResetsConnections(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	s.revoke("admin", 1)
	used, unused := s.visit(adminName, s.ann, "http/1.1"), s.visit(adminName, s.ann, "http/1.1")
	used.want(t, adminName, "admin CN=ann")
	bob := s.visit(adminName, s.staff.Issue("bob"), "h2")
	certtest.WriteFile(t, s.dir, "admin.crl", s.staff.CRL(2, s.ann))
	wasReset(t, used)
	if _, err := unused.Read(make([]byte, 1)); err == nil || timedOut(err) {
		t.Errorf("the connection without a request ends with %v, want a reset", err)
	}
	s.visit(adminName, s.ann, "h2").want(t, adminName, noHandshake)
	bob.want(t, adminName, "admin CN=bob")

	// The target's list does not concern the other names of a listener that asks.
	s.demand("", state.ClientCertificateRequest, s.staff)
	v := s.visit(adminName, s.ann, "h2")
	v.want(t, wwwName, "www CN=ann")
	v.want(t, adminName, "403")
}

func TestARevocationConcernsOnlyTheTargetsThatHaveAdmittedTheClient(t *testing.T) {
	const opsName = "ops.a.test"
	s := newNamedSite(t, state.ClientCertificateRequired)
	s.addTarget(opsName, "ops")
	s.demand("ops", state.ClientCertificateRequired, s.staff)
	s.apply(state.SetRoute{Pattern: adminName + "/ops", To: "ops"})
	s.revoke("admin", 1)
	onlyAdmin, both := s.visit(adminName, s.ann, "http/1.1"), s.visit(adminName, s.ann, "http/1.1")
	onlyAdmin.want(t, adminName, "admin CN=ann")
	both.want(t, adminName+"/ops", "ops CN=ann")
	s.revoke("ops", 1, s.ann)
	wasReset(t, both)
	onlyAdmin.want(t, adminName, "admin CN=ann")
}

// A target that has lost its lists may be back under another name.
func TestAListFollowsItsClientsToAnotherTarget(t *testing.T) {
	for _, hadList := range []bool{true, false} {
		s := newNamedSite(t, state.ClientCertificateRequired)
		if hadList {
			s.revoke("admin", 1)
		}
		v := s.visit(adminName, s.ann, "http/1.1")
		v.want(t, adminName, "admin CN=ann")
		s.textIn("admin", state.OptTLSCRLFile, "")
		s.addTarget("ops.a.test", "ops")
		s.demand("ops", state.ClientCertificateRequired, s.staff)
		s.revoke("ops", 1, s.ann)
		if hadList {
			wasReset(t, v)
		} else {
			v.want(t, adminName, "admin CN=ann")
		}
	}
}

// anyNameCache offers its one session under every server name.
type anyNameCache struct{ session *tls.ClientSessionState }

func (c *anyNameCache) Get(string) (*tls.ClientSessionState, bool) {
	return c.session, c.session != nil
}

func (c *anyNameCache) Put(_ string, s *tls.ClientSessionState) {
	if c.session == nil {
		c.session = s
	}
}

func TestASessionIsResumedOnlyUnderItsNameAndCAs(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(tls.VersionName(version), func(t *testing.T) {
			checkLeaks(t)
			one := newNamedSite(t, state.ClientCertificateRequest)
			two := newNamedSiteOf(t, state.ClientCertificateRequest, one.staff)
			for _, s := range []*namedSite{one, two} {
				eventually(t, "a key", func() bool {
					s.mu.Lock()
					defer s.mu.Unlock()
					return len(s.tickets()) > 0
				})
				s.addTarget("ops.a.test", "ops")
				s.demand("ops", state.ClientCertificateRequest, s.staff)
				s.revoke("admin", 1)
			}
			// The key goes into the state, since each proposal of the proxy installs the keys from there.
			two.apply(state.RotateTickets{Was: two.tickets()[0].Since, Key: one.tickets()[0].Key})
			ofAdmin, ofWWW := &anyNameCache{}, &anyNameCache{}
			try := func(s *namedSite, cache *anyNameCache, who *certtest.Cert, name, want string, resumes bool) {
				t.Helper()
				cfg := visitorConfig(name, who, "http/1.1")
				cfg.ClientSessionCache = cache
				cfg.MaxVersion = version
				v := s.visitWith(cfg)
				v.want(t, name, want)
				if got := v.ConnectionState().DidResume; got != resumes && want != noHandshake {
					t.Errorf("%s: resumed %t, want %t", name, got, resumes)
				}
			}
			try(one, ofAdmin, one.ann, adminName, "admin CN=ann", false)
			try(one, ofWWW, nil, wwwName, "www", false)
			for _, s := range []*namedSite{one, two} {
				try(s, ofAdmin, nil, adminName, "admin CN=ann", true)
				try(s, ofAdmin, nil, "ops.a.test", "ops", false)
				try(s, ofAdmin, nil, wwwName, "www", false)
				try(s, ofWWW, s.ann, adminName, "admin CN=ann", false)
				try(s, ofWWW, nil, wwwName, "www", true)
			}
			one.revoke("admin", 2, one.ann)
			one.reloadFiles()
			try(one, ofAdmin, nil, adminName, noHandshake, false)
			two.writeCAs("admin", two.staff, certtest.NewAuthority(t, "others", nil))
			two.reloadFiles()
			try(two, ofAdmin, nil, adminName, "admin", false)
		})
	}
}

func TestATargetVerifiesClientsWithoutHTTP(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	s.set(state.OptHTTP, state.Bool(false))
	s.visit(adminName, s.ann, "imap").want(t, adminName, "admin")
	s.visit(adminName, nil, "imap").want(t, adminName, noHandshake)
	s.visit(wwwName, nil, "imap").want(t, adminName, "www")

	customers := certtest.NewAuthority(t, "customers", nil)
	s.demand("", state.ClientCertificateRequest, s.staff, customers)
	s.visit(adminName, s.ann, "imap").want(t, adminName, "admin")
	s.visit(adminName, customers.Issue("bob"), "imap").want(t, adminName, noHandshake)
	if got := s.Stats("admin").Refused["auth"]; got != 1 {
		t.Errorf("got %d refusals of the target, want 1", got)
	}
}

func TestAPROXYHeaderNamesOnlyAClientThatItsTargetHasVerified(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	for service, want := range map[string]bool{"admin": true, "www": false} {
		got := make(chan string, 1)
		s.server(0, startServer(t, loopback, func(c duplex) {
			text, _ := bufio.NewReader(c).ReadString('/')
			got <- text
		}), func(op *state.SetServer) { op.Service = service })
		s.apply(setIn(service, state.OptProxyOut, state.Int(int(state.ProxyV2))))
		s.visit(adminName, s.staff.Issue("annabel"), "h2").get(service + ".a.test")
		if header := <-got; strings.Contains(header, "annabel") != want {
			t.Errorf("%s got %q, want the client's name in it: %t", service, header, want)
		}
	}
}

func TestAQueryOfAuthForwardNeedsNoCertificate(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequired)
	s.restrict("www", state.Restriction{Kind: state.RestrictForward, Value: "admin", URI: "/check"})
	s.visit(wwwName, nil, "h2").want(t, wwwName, "www")
}
