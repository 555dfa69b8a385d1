package proxy

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"pen/state"
)

// The server answers as a forward proxy does, and then serves the next request, as Netty can.
func TestConnectLeadsPastNoTargetThatRefuses(t *testing.T) {
	path := state.SetRestriction{Service: "staff", Rule: state.Restriction{Path: "/secret"}}
	useList := setIn("staff", state.OptClientACL, state.Int(1))
	for name, c := range map[string]struct {
		ofTarget []state.Op
		tunnel   bool
	}{
		"no refusal":             {nil, true},
		"path":                   {[]state.Op{path}, false},
		"client_acl that denies": {[]state.Op{denyLoopback, useList}, false},
		"client_acl that admits": {[]state.Op{useList}, true},
		"respond 403":            {[]state.Op{setIn("staff", state.OptRespond, state.Text("403"))}, false},
		"respond 404":            {[]state.Op{setIn("staff", state.OptRespond, state.Text("404"))}, false},
		"respond 200":            {[]state.Op{setIn("staff", state.OptRespond, state.Text("200"))}, true},
		"maintenance":            {[]state.Op{setIn("staff", state.OptMaintenance, state.Text("on"))}, true},
	} {
		for _, way := range []string{"route", "divert"} {
			t.Run(name+" by "+way, func(t *testing.T) {
				server := answersConnect(t, "HTTP/1.1 200 OK\r\n\r\n")
				s := newWeb(t, Options{}, server)
				if way == "route" {
					s.route("*/secret", "staff", server)
				} else {
					s.divert(ifCanary, "staff", server)
				}
				s.apply(c.ofTarget...)
				got := sendAndReadAll(t, s, connectRequest+"GET /secret HTTP/1.1\r\nHost: a\r\nX-Canary: 1\r\n\r\n")
				if strings.Contains(got, "served /secret") != c.tunnel || strings.HasPrefix(got, "HTTP/1.1 400 ") == c.tunnel {
					t.Errorf("got %q, want a tunnel: %v", got, c.tunnel)
				}
			})
		}
	}
}

func TestConnectLeadsPastNoRefusalOfTheListener(t *testing.T) {
	for status, want := range map[string]string{"403": "HTTP/1.1 400 ", "200": "HTTP/1.1 200 OK\r\n\r\n"} {
		server := answersConnect(t, "HTTP/1.1 200 OK\r\n\r\n")
		s := newWeb(t, Options{}, server)
		s.route("a", "public", server)
		s.set(state.OptRespond, state.Text(status))
		if got := sendAndReadAll(t, s, connectRequest+requestFor("inner/")); !strings.HasPrefix(got, want) {
			t.Errorf("respond %s: got %q, want %q first", status, got, want)
		}
	}
}

func TestAForwardProxyStillRefusesItsDeniedClientsWith403(t *testing.T) {
	server := answersConnect(t, "HTTP/1.1 200 OK\r\n\r\n")
	s := newWeb(t, Options{}, server)
	s.route("a", "squid", server)
	s.apply(denyLoopback, setIn("squid", state.OptClientACL, state.Int(1)))
	if got := sendAndReadAll(t, s, connectRequest); !strings.HasPrefix(got, "HTTP/1.1 403 ") {
		t.Errorf("got %q, want status 403", got)
	}
}

func TestAClientThatIsBoundToOneOfSeveralNamesGetsNoTunnel(t *testing.T) {
	for _, c := range []struct{ isBound, hasRoute, want bool }{{true, true, true}, {true, false, false}, {false, true, false}} {
		s := newKeptRig(t, false)
		s.verifyClients()
		s.apply(s.service("b", "", "B")...)
		if c.isBound {
			s.apply(setIn("a", state.OptTLSSNIPath, state.Text(t.TempDir())))
		}
		if c.hasRoute {
			s.apply(state.SetRoute{Service: "a", Pattern: "routed.test", To: "b"})
		}
		request, err := http.NewRequestWithContext(t.Context(), http.MethodConnect, "http://a.test:80", nil)
		must(t, err)
		response, err := s.newClient(false).transport.RoundTrip(request)
		must(t, err)
		response.Body.Close()
		if got := response.StatusCode == http.StatusBadRequest; got != c.want {
			t.Errorf("%+v: got status %d", c, response.StatusCode)
		}
	}
}

func TestAFramedResponseToConnectLeadsPastNoRoute(t *testing.T) {
	for _, response := range []string{
		"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
		"HTTP/1.1 204 No Content\r\n\r\n",
	} {
		server := answersConnect(t, response)
		s := newWeb(t, Options{}, server)
		s.route("*/secret", "staff", server)
		s.apply(setIn("staff", state.OptMaintenance, state.Text("on")))
		got := sendAndReadAll(t, s, connectRequest+"GET /secret HTTP/1.1\r\nHost: a\r\n\r\n")
		if !strings.HasPrefix(got, response+"HTTP/1.1 503 ") {
			t.Errorf("got %q, want %q and then status 503", got, response)
		}
	}
}

func TestConnectLeadsPastBodyMaxOnlyToAProxy(t *testing.T) {
	const upload = "POST /big HTTP/1.1\r\nHost: a\r\nContent-Length: 11\r\n\r\n0123456789a"
	for response, tunnel := range map[string]bool{
		"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n": false,
		"HTTP/1.1 200 OK\r\n\r\n":                      true,
	} {
		s := newWeb(t, Options{}, answersConnect(t, response))
		s.textIn("", state.OptBodyMax, "10")
		if got := sendAndReadAll(t, s, connectRequest+upload); strings.Contains(got, "served /big") != tunnel {
			t.Errorf("got %q, want a tunnel: %v", got, tunnel)
		}
	}
}

func TestOnlyAProxyGetsTheClientsOwnHeadersAfterConnect(t *testing.T) {
	const forged = "GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n"
	for response, want := range map[string]string{
		"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n": "127.0.0.1",
		"HTTP/1.1 200 OK\r\n\r\n":                      "192.0.2.1",
	} {
		s := newWeb(t, Options{}, answersConnect(t, response))
		if got := sendAndReadAll(t, s, connectRequest+forged); !strings.HasSuffix(got, "after CONNECT for "+want) {
			t.Errorf("got %q, want a request for %s", got, want)
		}
	}
}

// On a used connection, the surplus of an earlier response could pass for the server's consent.
func TestATunnelBeginsOnANewServerConnection(t *testing.T) {
	for _, reuse := range []bool{false, true} {
		var connections atomic.Int32
		s := newWeb(t, Options{Loops: 1}, startServer(t, loopback, func(c duplex) {
			connections.Add(1)
			mirror(c)
		}))
		s.set(state.OptHTTPReuse, state.Bool(reuse))
		c := s.dial()
		io.WriteString(c, requestFor("a/")+connectRequest+"in the tunnel")
		c.CloseWrite()
		if got, err := io.ReadAll(c); !strings.HasSuffix(string(got), "200 OK\r\n\r\nin the tunnel") {
			t.Errorf("http_reuse %t: got %q, %v, want a tunnel", reuse, got, err)
		}
		if got := connections.Load(); got != 2 {
			t.Errorf("http_reuse %t: got %d server connections, want 2", reuse, got)
		}
	}
}

// The server may be a faulty proxy, whose connection now leads wherever the client has asked.
func TestAConnectionIsNotSharedAfterAnAcceptedConnect(t *testing.T) {
	s := newWeb(t, Options{Loops: 1}, answersConnect(t, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"))
	s.route("*/secret", "closed")
	s.apply(setIn("closed", state.OptRespond, state.Text("200")), setIn("", state.OptHTTPReuse, state.Bool(true)))
	first := s.dial()
	io.WriteString(first, connectRequest)
	headStatus(t, bufio.NewReader(first), http.MethodConnect)
	if got := sendAndReadAll(t, s, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"); !strings.HasSuffix(got, "served /") {
		t.Errorf("got %q, want a response from a new connection", got)
	}
}

const connectRequest = "CONNECT a:1 HTTP/1.1\r\nHost: a\r\n\r\n"

// answersConnect starts a server that gives a response to CONNECT, and then serves one more request.
func answersConnect(t *testing.T, response string) string {
	return startServer(t, loopback, func(c duplex) {
		in, history := bufio.NewReader(c), ""
		r, err := http.ReadRequest(in)
		if err == nil && r.Method == http.MethodConnect {
			io.WriteString(c, response)
			history = " after CONNECT"
			r, err = http.ReadRequest(in)
		}
		if err == nil && history != "" {
			history += " for " + r.Header.Get("X-Forwarded-For")
		}
		if err == nil {
			io.WriteString(c, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nserved "+r.URL.Path+history)
		}
	})
}

// sendAndReadAll returns all that a new client gets for its requests.
func sendAndReadAll(t *testing.T, s *testProxy, requests string) string {
	t.Helper()
	c := s.dial()
	defer c.Close()
	io.WriteString(c, requests)
	got, err := io.ReadAll(c)
	if err != nil {
		t.Fatal(err)
	}
	return string(got)
}
