package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"testing"

	"pen/state"
)

// challenger starts a server that answers with its name and a challenge. It pauses in a request for
// /pause, between two values from steps.
func challenger(t *testing.T, name, scheme string, steps <-chan struct{}) string {
	return startServer(t, loopback, func(c duplex) {
		for in := bufio.NewReader(c); ; {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			if r.URL.Path == "/pause" {
				<-steps
				<-steps
			}
			fmt.Fprintf(c, "HTTP/1.1 407 Login\r\nServer: %s\r\nProxy-Authenticate: %s\r\nContent-Length: 0\r\n\r\n", name, scheme)
		}
	})
}

// challenged is a client of challengers.
type challenged struct {
	t   *testing.T
	out io.Writer
	in  *bufio.Reader
}

func (s *testProxy) dialChallenged(t *testing.T) challenged {
	c := s.dial()
	return challenged{t, c, bufio.NewReader(c)}
}

// serverAfter sends requests, and returns the name of the server that the next response comes from.
func (c challenged) serverAfter(requests string) string {
	c.t.Helper()
	io.WriteString(c.out, requests)
	response, err := http.ReadResponse(c.in, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	return response.Header.Get("Server")
}

// A Digest login, for example, must return to the server that has sent the challenge.
func TestATunnelStaysWithTheServerOfItsConnection(t *testing.T) {
	steps := make(chan struct{})
	named := func(name string) string { return challenger(t, name, "Digest", steps) }
	serverA, serverB, serverC, abuse := named("A"), named("B"), named("C"), named("abuse")
	const slotA = 1 // where round robin begins
	setState := func(service string, wanted state.ServerState) state.Op {
		return state.SetServer{Service: service, Index: slotA, Fields: state.FieldState, Server: state.Server{State: wanted}}
	}
	for name, c := range map[string]struct {
		meanwhile func(*testProxy)
		// The servers of a client's two requests and of the next client, without and with `sticky cookie`.
		want, wantWithCookie string
	}{
		"unchanged": {func(*testProxy) {}, "A A B", "A A B"},
		"drain":     {func(s *testProxy) { s.apply(setState("", state.Drain)) }, "A A B", "A B B"},
		"maint":     {func(s *testProxy) { s.apply(setState("", state.Maint)) }, "A B B", "A B B"},
		"route": {func(s *testProxy) {
			s.route("*", "other", serverC, serverA)
			s.declareProxies("other")
			s.apply(setState("other", state.Drain))
		}, "A C C", "A C C"},
		"client_acl": {func(s *testProxy) {
			s.server(state.Abuse, abuse, nil)
			s.apply(denyLoopback)
			s.set(state.OptClientACL, state.Int(1))
		}, "A abuse abuse", "A abuse abuse"},
	} {
		for cookie, want := range map[string]string{"": c.want, "server": c.wantWithCookie} {
			t.Run(fmt.Sprintf("%s, cookie %q", name, cookie), func(t *testing.T) {
				s := newWeb(t, Options{Loops: 1}, serverB, serverA)
				s.set(state.OptRoundRobin, state.Bool(true))
				s.textIn("", state.OptCookie, cookie)
				s.declareProxies("")
				client := s.dialChallenged(t)
				io.WriteString(client.out, requestFor("a/pause")+connectRequest)
				steps <- struct{}{}
				c.meanwhile(s)
				steps <- struct{}{}
				first := client.serverAfter("")
				second := client.serverAfter("")
				next := s.dialChallenged(t).serverAfter(connectRequest)
				if got := first + " " + second + " " + next; got != want {
					t.Errorf("got the servers %s, want %s", got, want)
				}
			})
		}
	}
}

func TestATunnelGetsNoServerOfAnEarlierClientOrRequest(t *testing.T) {
	const upgrade = "Host: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
	for name, c := range map[string]struct {
		prepare  func(*testProxy)
		requests []string
	}{
		"another client of a CDN": {(*testProxy).behindCDN, []string{
			"HEAD / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n",
			"GET / HTTP/1.1\r\nX-Forwarded-For: 192.0.2.2\r\n" + upgrade + "\r\n",
		}},
		"after pen's own response": {func(s *testProxy) { s.askPasswords("", "/closed") }, []string{
			"HEAD / HTTP/1.1\r\nHost: a\r\n\r\n",
			"GET /closed HTTP/1.1\r\n" + upgrade + "\r\n",
			"GET / HTTP/1.1\r\n" + upgrade + "\r\n",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newWeb(t, Options{Loops: 1}, challenger(t, "B", "NTLM", nil), challenger(t, "A", "NTLM", nil))
			s.set(state.OptRoundRobin, state.Bool(true))
			c.prepare(s)
			client := s.dialChallenged(t)
			var servers []string
			for _, request := range c.requests {
				servers = append(servers, client.serverAfter(request))
			}
			if servers[0] != "A" || servers[len(servers)-1] != "B" {
				t.Errorf("got the servers %q, want A first and B last", servers)
			}
		})
	}
}

func TestARefusedTunnelLeavesItsServerToNoOtherRequest(t *testing.T) {
	const upgrade = "GET /closed HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
	steps := make(chan struct{})
	s := newWeb(t, Options{Loops: 1}, challenger(t, "B", "Digest", steps), challenger(t, "A", "Digest", steps))
	s.set(state.OptRoundRobin, state.Bool(true))
	client := s.dialChallenged(t)
	io.WriteString(client.out, requestFor("a/pause")+upgrade)
	steps <- struct{}{}
	s.askPasswords("", "/closed")
	steps <- struct{}{}
	first := client.serverAfter("")
	refusal := client.serverAfter("")
	next := client.serverAfter(requestFor("a/"))
	if first != "A" || refusal != "" || next != "B" {
		t.Errorf("got the servers %q, %q and %q, want A, none and B", first, refusal, next)
	}
}
