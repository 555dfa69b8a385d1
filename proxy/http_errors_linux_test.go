package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// httpErrorScenarios are the rows of httpScenarios for servers that fail.
var httpErrorScenarios = []httpScenario{
	{name: "a crash gives 502 and the request runs once", run: func(s *httpRig) {
		s.want(fmt.Sprintf("%.3s", s.do("POST", "/crash", strings.NewReader("order"))), "502")
		s.want(fmt.Sprint(s.sites[0].crashes.Load()+s.sites[1].crashes.Load()), "1")
		s.want(fmt.Sprint(s.Stats("").HTTP.OwnResponses[502]), "1")
	}},
	{name: "a crash behind a route gives 502", run: func(s *httpRig) {
		s.route("*/crash", "api", s.newSite("api").address)
		s.want(fmt.Sprintf("%.3s", s.do("GET", "/crash/reset", nil)), "502")
		s.want(fmt.Sprint(s.Stats("api").HTTP.OwnResponses[502]), "1")
	}},
	{name: "a new client gets 503 while all servers are down", run: func(s *httpRig) {
		s.refuseAtAccept()
		s.wantAnew("/", "503")
	}},
}

// refuseAtAccept takes both servers down, and returns when new clients no longer wait for them.
func (s *httpRig) refuseAtAccept() {
	s.set(state.OptHealthAllDown, state.Int(int(state.AllDownRefuse)))
	s.set(state.OptTimeout, state.Int(1))
	s.sicken(s.sites[0])
	s.sicken(s.sites[1])
	eventually(s.t, "the service refuses at once", func() bool {
		_, refused := s.frontend("").backend.RefusesEarly(netip.MustParseAddr("127.0.0.1"))
		return refused
	})
}

// newCrashingWeb starts a service whose server closes after it has sent X-Reply, in which a bar stands for
// a line end. It keeps the connection after a request without that header.
func newCrashingWeb(t *testing.T) *testProxy {
	s := newWeb(t, Options{Loops: 1}, startServer(t, loopback, func(c duplex) {
		for in := bufio.NewReader(c); ; {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			if r.Header.Get("X-Await-EOF") != "" {
				io.Copy(io.Discard, in)
			}
			if reply, crashes := r.Header["X-Reply"]; crashes {
				io.WriteString(c, strings.ReplaceAll(reply[0], "|", "\r\n"))
				return
			}
			io.WriteString(c, "HTTP/1.1 204 No Content\r\n\r\n")
		}
	}))
	s.apply(state.SetLevel{Level: state.NewestLevel})
	return s
}

// receivedUntilEnd returns what arrives on c until a close or a reset, with a bar for each line end.
func receivedUntilEnd(c duplex) string {
	got, _ := io.ReadAll(c)
	return strings.ReplaceAll(string(got), "\r\n", "|")
}

func TestWhichClosesOfAServerBecome502(t *testing.T) {
	const (
		get        = "GET / HTTP/1.1\r\nHost: a\r\n"
		crash      = "X-Reply:\r\n\r\n"
		badGateway = "HTTP/1.1 502 "
	)
	var (
		reuse      = setIn("", state.OptHTTPReuse, state.Bool(true))
		holdsHeads = setIn("", state.OptResponseTimeout, state.Int(60_000))
	)
	for name, c := range map[string]struct {
		settings []state.Op
		request  string
		want     string // what the client gets before the end, or before the reason of a 502
	}{
		"no response":                           {nil, get + crash, badGateway},
		"during an upload":                      {nil, "PUT / HTTP/1.1\r\nContent-Length: 900000\r\n" + crash + "half", badGateway},
		"within a chunk's size":                 {nil, "PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n" + crash + "1", badGateway},
		"an interim response":                   {nil, get + "X-Reply: HTTP/1.1 103 Hints||\r\n\r\n", "HTTP/1.1 103 Hints||" + badGateway},
		"half a head, edited":                   {[]state.Op{holdsHeads}, get + "X-Reply: HTTP/1.1 200 OK|\r\n\r\n", badGateway},
		"half a head":                           {nil, get + "X-Reply: HTTP/1.1 200 OK|\r\n\r\n", badGateway},
		"half a head after an interim response": {nil, get + "X-Reply: HTTP/1.1 100 Go||HTTP/1.1 200 OK|\r\n\r\n", "HTTP/1.1 100 Go||" + badGateway},
		"half a head, pipelined":                {nil, get + "X-Reply: HTTP/1.1 200 OK|\r\n\r\n" + get + "\r\n", ""},
		"a cut body":                            {nil, get + "X-Reply: HTTP/1.1 200 OK|Content-Length: 9||ab\r\n\r\n", "HTTP/1.1 200 OK|Content-Length: 9||ab"},
		"a whole response":                      {nil, get + "X-Reply: HTTP/1.1 204 OK||\r\n\r\n", "HTTP/1.1 204 OK||"},
		"not HTTP":                              {nil, get + "X-Reply: ICY 200 OK||\r\n\r\n", "ICY 200 OK||"},
		"pipelined":                             {nil, get + crash + get + "\r\n", ""},
		"pipelined and held back":               {[]state.Op{reuse}, get + crash + get + "\r\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newCrashingWeb(t)
			s.apply(c.settings...)
			client := s.dial()
			io.WriteString(client, c.request)
			if got, _, _ := strings.Cut(receivedUntilEnd(client), "Bad Gateway"); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// A close without a byte may have crossed the request, so the client must be free to repeat it.
func TestTheCloseOfAKeptConnectionIsPassedOnUnlessAHeadHasBegun(t *testing.T) {
	for reply, want := range map[string]string{"": "", "HTTP/1.1 200 OK|A: b|": "HTTP/1.1 502"} {
		for _, reuse := range []bool{false, true} {
			s := newCrashingWeb(t)
			s.set(state.OptHTTPReuse, state.Bool(reuse))
			client := s.dial()
			ask(t, client, bufio.NewReader(client), requestFor("a/"))
			eventually(t, "an idle server connection", func() bool { return !reuse || s.Stats("").HTTP.IdleConns == 1 })
			io.WriteString(client, "POST / HTTP/1.1\r\nX-Reply: "+reply+"\r\n\r\n")
			if got := fmt.Sprintf("%.12s", receivedUntilEnd(client)); got != want {
				t.Errorf("after %q, http_reuse %t: got %q, want %q", reply, reuse, got, want)
			}
		}
	}
}

// The empty line is held back like a pipelined request, and is consumed only after the close.
func TestACloseThatWasPassedOnIsNotCountedAs502(t *testing.T) {
	s := newCrashingWeb(t)
	s.set(state.OptHTTPReuse, state.Bool(true))
	client := s.dial()
	io.WriteString(client, "POST / HTTP/1.1\r\nContent-Length: 2\r\nX-Reply:\r\n\r\nab\r\n")
	got := receivedUntilEnd(client)
	client.Close()
	eventually(t, "the end of the connection", func() bool { return s.Stats("").Used == 0 })
	if counted := s.Stats("").HTTP.OwnResponses[502]; got != "" || counted != 0 {
		t.Errorf("got %q and %d responses with status 502, want a close and none", got, counted)
	}
}

func TestAServerThatClosesAfterItsClientCausesNo502(t *testing.T) {
	s := newCrashingWeb(t)
	client := s.dial()
	io.WriteString(client, "GET / HTTP/1.1\r\nX-Await-EOF: 1\r\nX-Reply:\r\n\r\n")
	client.CloseWrite()
	if got := receivedUntilEnd(client); got != "" {
		t.Errorf("got %q, want a close", got)
	}
}

func TestAPageFor502IsShown(t *testing.T) {
	s := newCrashingWeb(t)
	file := certtest.WriteFile(t, t.TempDir(), "502.html", []byte("sorry"))
	s.setLocal(Local{PublicFiles: []string{file}})
	s.set(state.OptErrorPage502, state.Text(file))
	if head, body := s.lastAnswer("GET / HTTP/1.1\r\nX-Reply:\r\n\r\n"); !strings.HasPrefix(head, "HTTP/1.1 502 ") || body != "sorry" {
		t.Errorf("got %q and %q, want status 502 with the page", head, body)
	}
}

func TestOnlyAdmittedClientsGet503(t *testing.T) {
	denied := []state.Op{denyLoopback, setIn("", state.OptClientACL, state.Int(1))}
	for name, c := range map[string]struct {
		denies bool
		abuse  bool
		want   string
	}{
		"admitted":                        {want: "HTTP/1.1 503"},
		"denied":                          {denies: true},
		"denied, and no abuse server yet": {denies: true, abuse: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newWeb(t, Options{}, refusing(t))
			if c.denies {
				s.apply(denied...)
			}
			if c.abuse {
				s.server(state.Abuse, refusing(t), nil)
			}
			client := s.dial()
			io.WriteString(client, requestFor("a/"))
			if got := fmt.Sprintf("%.12s", receivedUntilEnd(client)); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
