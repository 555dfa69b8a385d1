package proxy

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/netip"
	"testing"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
	"pen/test/lib/tier"
)

// routeOptionScenarios are the httpScenarios of nocase, and of strip with a new prefix.
var routeOptionScenarios = []httpScenario{
	{name: "nocase matches a path in any letter case, and leaves it as it is", run: func(s *httpRig) {
		s.route("*/*.jpg", "static", s.newSite("static").address)
		s.apply(state.SetRoute{Pattern: "*/*.jpg", To: "static", NoCase: true}, state.SetRoute{Pattern: "*/APP", To: "static", NoCase: true, Strip: true})
		s.want(s.do("GET", "/a.JpG", nil), "200 static")
		s.want(s.do("GET", "/a.J%50G", nil), "200 static")
		s.want(s.do("GET", "/app/head/A", nil), "200 /head/A [127.0.0.1]")

		s.route("*/app/admin", "staff", s.newSite("staff").address)
		s.want(s.do("GET", "/App/admin", nil), "200 staff")
		s.want(s.do("GET", "/a.J%2550G", nil)[:3], "400") // last, since it ends an HTTP/1 connection
	}},
	{name: "strip puts a new prefix in place of the old one", run: func(s *httpRig) {
		s.route("*/v2", "app", s.newSite("app").address)
		s.apply(state.SetRoute{Pattern: "*/v2", To: "app", Strip: true, Prefix: "/head/api"})
		for target, want := range map[string]string{"/v2/a%2fb?/v2": "/a%2fb?/v2", "/v2": "", "/v2/": "/", "/v2?a": "?a", "//%762/a": "/a"} {
			s.want(s.do("GET", target, nil), "200 /head/api"+want+" [127.0.0.1]")
		}
		s.wantStatuses("", "/v2/..;/x", "400")

		s.restrict("", state.Restriction{Path: "/v2/old"})
		s.restrict("app", state.Restriction{Path: "/head/api/new"})
		for target, want := range map[string]string{"/v2/old": "403", "/v2/NEW": "403", "/v2/other": "200"} {
			s.client = s.newClient()
			s.wantStatuses("", target, want)
		}

		s.client = s.newClient()
		s.textIn("app", state.OptRedirectTo, "to https://b.test$path")
		r, err := s.send("GET", "/v2/a?b", nil)
		if err != nil {
			s.t.Fatal(err)
		}
		r.Body.Close()
		s.want(r.Header.Get("Location"), "https://b.test/head/api/a?b")
	}},
}

func TestRoutesByPathRefuseATargetWithoutAClearPath(t *testing.T) {
	const served, refused = "200", "400"
	for _, c := range []struct {
		line                     string
		byName, byPath, prefixed string
	}{
		{"GET /a", served, served, served},
		{"GET http://a.test/a", served, served, served},
		{"GET ftp://a.test?a", served, served, served},
		{"OPTIONS *", served, served, served},
		{"CONNECT a.test:443", served, served, refused},
		{"CONNECT /a", refused, refused, refused},
		{"CONNECT http:/a", refused, refused, refused},
		{"GET *", served, refused, refused},
		{"GET javascript://a.test/a", served, refused, refused},
		{"GET a", served, refused, refused},
		{"GET http:/a", served, refused, refused},
		{"GET ://a.test/a", served, refused, refused},
		{"GET http:/a?://a.test/open", served, refused, refused},
	} {
		for route, want := range map[state.SetRoute]string{
			{Pattern: "a.test"}: c.byName, {Pattern: "a.test/open"}: c.byPath, {Pattern: "a.test", Strip: true, Prefix: "/site"}: c.prefixed,
		} {
			if got := statusThrough(t, route, c.line); got != want {
				t.Errorf("%s with %v: got status %s, want %s", c.line, route, got, want)
			}
		}
	}
}

// statusThrough sends a request line for a.test to a service with a route, whose servers accept anything.
func statusThrough(t *testing.T, route state.SetRoute, line string) string {
	server := startServer(t, loopback, func(c duplex) {
		c.Read(make([]byte, 1))
		io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		io.Copy(io.Discard, c)
	})
	s := newUnstartedProxy(t, Options{}, 100)
	s.set(state.OptHTTP, state.Bool(true))
	s.start()
	s.route("*", "app", server)
	s.declareProxies("app")
	route.To = "app"
	s.apply(route)
	c := s.dial()
	defer c.Close()
	io.WriteString(c, line+" HTTP/1.1\r\nHost: a.test\r\n\r\n")
	status := make([]byte, len("HTTP/1.1 200"))
	if _, err := io.ReadFull(c, status); err != nil {
		t.Fatal(line, err)
	}
	return string(status[len("HTTP/1.1 "):])
}

func TestACertificateForOneNameReachesOnlyThatName(t *testing.T) {
	for _, c := range []struct {
		isBound bool
		routed  []string
		host    string
		want    int
	}{
		{true, nil, "a.test", 200},
		{true, nil, "A.test.:8443", 200},
		{true, nil, "other.test", 421},
		{true, []string{"a.test", "other.test"}, "a.test", 200},
		{true, []string{"a.test", "other.test"}, "other.test", 421},
		{false, nil, "other.test", 200},
	} {
		s := newKeptRig(t, false)
		s.verifyClients()
		s.apply(s.service("b", "", "B")...)
		if c.isBound {
			s.apply(setIn("a", state.OptTLSSNIPath, state.Text(t.TempDir())))
		}
		for _, name := range c.routed {
			s.apply(state.SetRoute{Service: "a", Pattern: name, To: "b"})
		}
		client := s.newClient(false).transport
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.host, nil)
		r, err := client.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		if r.Body.Close(); r.StatusCode != c.want {
			t.Errorf("%+v: got status %d", c, r.StatusCode)
		}
		client.CloseIdleConnections()
	}
}

// sharedPort returns a proxy that passes TLS to a server for a.test, and gives other clients to one
// that speaks first and then echoes.
func sharedPort(t *testing.T) (*testProxy, *tls.Config) {
	s := newUnstartedProxy(t, Options{}, 100)
	s.start()
	root := certtest.NewAuthority(t, "root", nil)
	s.route("*", "web", tlsBackend(t, root.Issue("a.test"), echoTLS))
	s.route(state.NonTLS, "ssh", startServer(t, loopback, func(c duplex) {
		io.WriteString(c, "banner")
		echo(c)
	}))
	return s, &tls.Config{RootCAs: root.Pool(), ServerName: "a.test"}
}

func wantRead(t *testing.T, c io.Reader, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestClientsWithoutTLSTakeTheirRoute(t *testing.T) {
	s, config := sharedPort(t)
	exchange(t, tls.Client(s.dial(), config), "by name")
	exchange(t, tls.Client(s.dial(), &tls.Config{InsecureSkipVerify: true}), "without a name")
	for _, first := range []string{"SSH-2.0-x\r\n", "\x00\x0e\x38", "\x16\x00"} { // the second is OpenVPN's
		c := s.dial()
		io.WriteString(c, first)
		wantRead(t, c, "banner"+first)
	}
	s.holds("web", 2)
	s.holds("ssh", 3)
}

func TestRouteWithoutTLSObeysClientACL(t *testing.T) {
	s, _ := sharedPort(t)
	s.server(state.Abuse, startServer(t, loopback, func(c duplex) {
		io.WriteString(c, "abuse!")
		echo(c)
	}), nil)
	s.apply(state.AppendACL{List: 1, Entry: state.ACLEntry{Permit: true, Addr: netip.MustParseAddr("10.0.0.0"), Mask: netip.MustParseAddr("255.0.0.0")}})
	s.set(state.OptClientACL, state.Int(1))
	c := s.dial()
	io.WriteString(c, "SSH-2.0-x\r\n")
	wantRead(t, c, "abuse!")
}

func TestSilentClientGetsTheBanner(t *testing.T) {
	tier.NotQuick(t, "waits out a timeout")
	if !inOwnProcess(t) {
		return
	}
	s, _ := sharedPort(t)
	slowHello := s.dial()
	slowHello.Write(tlsRecordPrefix[:1])
	s.holds("", 1)
	silent := s.dial()
	wantRead(t, silent, "banner")
	exchange(t, silent, "SSH-2.0-x\r\n")
	s.holds("ssh", 1)
	s.holds("", 1)
}
