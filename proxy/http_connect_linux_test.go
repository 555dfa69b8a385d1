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

// declareProxies gives services http_connect.
func (s *testProxy) declareProxies(services ...string) {
	s.apply(state.SetLevel{Level: state.NewestLevel})
	for _, service := range services {
		s.apply(setIn(service, state.OptHTTPConnect, state.Int(int(state.ConnectOn))))
	}
}

// The server answers as a forward proxy does, and then serves the next request, as Netty can.
func TestOnlyDeclaredProxiesGetConnect(t *testing.T) {
	const tunnel, refused, guarded = "200", "405", "400"
	var (
		raised  = state.SetLevel{Level: state.NewestLevel}
		connect = func(service string, c state.Connect) state.Op {
			return setIn(service, state.OptHTTPConnect, state.Int(int(c)))
		}
		path = func(service string) state.Op {
			return state.SetRestriction{Service: service, Rule: state.Restriction{Path: "/secret"}}
		}
		route     = state.SetRoute{Pattern: "a", To: "other"}
		elsewhere = state.SetRoute{Pattern: "b", To: "other"}
		divert    = state.SetDivert{Rule: state.Divert{Condition: state.Condition{Methods: "CONNECT"}, To: "other"}}
	)
	for name, c := range map[string]struct {
		ops  []state.Op
		want string
	}{
		"no line":                       {[]state.Op{raised, connect("", state.ConnectUnset)}, refused},
		"on":                            {[]state.Op{raised, connect("", state.ConnectOn)}, tunnel},
		"off":                           {[]state.Op{raised, connect("", state.ConnectOff)}, refused},
		"bare, before the migration":    {nil, tunnel},
		"off, before the migration":     {[]state.Op{connect("", state.ConnectOff)}, refused},
		"bare, after the migration":     {[]state.Op{raised, connect("", state.ConnectKept)}, refused},
		"a site, before the migration":  {[]state.Op{elsewhere}, refused},
		"on in the route's target":      {[]state.Op{raised, route, connect("other", state.ConnectOn)}, tunnel},
		"on only before the route":      {[]state.Op{raised, route, connect("", state.ConnectOn)}, refused},
		"on only in another target":     {[]state.Op{raised, elsewhere, connect("other", state.ConnectOn)}, refused},
		"on in the target of divert":    {[]state.Op{raised, divert, connect("other", state.ConnectOn)}, tunnel},
		"on only before divert":         {[]state.Op{raised, divert, connect("", state.ConnectOn)}, refused},
		"path in the listening service": {[]state.Op{raised, route, connect("other", state.ConnectOn), path("")}, guarded},
		"path in the target":            {[]state.Op{raised, route, connect("other", state.ConnectOn), path("other")}, guarded},
		"path off the way":              {[]state.Op{raised, elsewhere, connect("", state.ConnectOn), path("other")}, tunnel},
	} {
		t.Run(name, func(t *testing.T) {
			server := answersConnect(t, "HTTP/1.1 200 OK\r\n\r\n")
			s := newWeb(t, Options{}, server)
			s.route("b", "other", server)
			s.apply(state.SetRoute{Pattern: "b"})
			s.apply(c.ops...)
			got := sendAndReadAll(t, s, connectRequest+requestFor("a/secret"))
			if !strings.HasPrefix(got, "HTTP/1.1 "+c.want) || strings.Contains(got, "served /secret") != (c.want == tunnel) {
				t.Errorf("got %q, want status %s", got, c.want)
			}
		})
	}
}

func TestARefusedConnectIsExplainedOnlyToTheOperator(t *testing.T) {
	server := answersConnect(t, "HTTP/1.1 200 OK\r\n\r\n")
	s := newWeb(t, Options{}, server)
	s.route("a", "site", server)
	if got := sendAndReadAll(t, s, connectRequest); !strings.Contains(got, "\r\nAllow: GET") || strings.Contains(got, "http_connect") {
		t.Errorf("got %q, want Allow and no keyword", got)
	}
	if st := s.Stats("site"); st.Refused["http_connect"] != 1 || st.HTTP.OwnResponses[http.StatusMethodNotAllowed] != 1 {
		t.Errorf("got the refusals %v and the responses %v, want one http_connect and one 405", st.Refused, st.HTTP.OwnResponses)
	}
}

func TestAForwardProxyStillRefusesItsDeniedClientsWith403(t *testing.T) {
	server := answersConnect(t, "HTTP/1.1 200 OK\r\n\r\n")
	s := newWeb(t, Options{}, server)
	s.route("a", "squid", server)
	s.declareProxies("squid")
	s.apply(denyLoopback, setIn("squid", state.OptClientACL, state.Int(1)))
	if got := sendAndReadAll(t, s, connectRequest); !strings.HasPrefix(got, "HTTP/1.1 403 ") {
		t.Errorf("got %q, want status 403", got)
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
		s.declareProxies("")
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
		s.declareProxies("")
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
		s.declareProxies("")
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
		s.declareProxies("")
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
	s.declareProxies("")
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
