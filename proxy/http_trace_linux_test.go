package proxy

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/proxy/internal/tally"
	"pen/state"
	"pen/test/lib/tier"
)

// requestLines collects what http_log would write, in short.
type requestLines struct {
	s *testProxy

	mu    sync.Mutex
	lines []string
}

func (s *testProxy) logRequests() *requestLines {
	l := &requestLines{s: s}
	s.SetHooks(Hooks{OnClose: func(*AccessRecord) {}, OnHTTP: func(records []*HTTPRecord) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, r := range records {
			if (r.First > 0) != (r.Status != 0) || r.First > max(r.Total, 1) || r.Client.Port() == 0 {
				s.t.Errorf("status %d after %v of %v, from %v", r.Status, r.First, r.Total, r.Client)
			}
			l.lines = append(l.lines, fmt.Sprintf("%s server=%t %s %s%s %d %v %d/%d",
				r.Service, r.Server.Index != state.None, r.Method, r.Host, r.Path, r.Status, r.Cause, r.Received, r.Sent))
		}
	}})
	return l
}

// take waits for n lines, and removes all.
func (l *requestLines) take(n int) (got []string) {
	l.s.t.Helper()
	eventually(l.s.t, fmt.Sprint(n, " lines"), func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		got, l.lines = append(got, l.lines...), nil
		return len(got) >= n
	})
	return got
}

func (l *requestLines) want(want ...string) {
	l.s.t.Helper()
	if got := l.take(len(want)); !slices.Equal(got, want) {
		l.s.t.Errorf("got  %q\nwant %q", got, want)
	}
}

// counted returns the classes of a service's requests, summed over its servers.
func (s *testProxy) counted(service string) string {
	all := map[string]uint64{}
	for _, c := range s.Responses(service) {
		for class, n := range c.ByClass {
			if n > 0 {
				all[ResponseClasses[class]] += n
			}
		}
	}
	return strings.TrimPrefix(fmt.Sprint(all), "map")
}

// logsEachRequest is a scenario.
func logsEachRequest(s *httpRig) {
	log := s.logRequests()
	s.set(state.OptHTTPLog, state.Bool(true))
	s.route("*/away", "away", refusing(s.t))
	s.do("GET", "/a%20b?secret", nil)
	log.want("default server=true GET localhost/a%20b 200 answered 0/1")
	s.do("POST", "/echo", io.MultiReader(bytes.NewReader(random(100_000)))) // chunked both ways
	log.want("default server=true POST localhost/echo 200 answered 100000/100000")
	s.do("PUT", "/status/500", bytes.NewReader(random(200_000)))
	log.want("default server=true PUT localhost/status/500 500 answered 200000/0")
	s.do("GET", "/away", nil)
	log.want("away server=false GET localhost/away 503 connect_failed 0/23")
	s.want(s.counted(""), "[2xx:2 5xx:1]")
	s.want(s.counted("away"), "[5xx:1]")
}

// countsRequestsWithoutResponse is a scenario.
func countsRequestsWithoutResponse(s *httpRig) {
	s.do("POST", "/crash", strings.NewReader("order"))
	const want = "[5xx:1]"
	eventually(s.t, want, func() bool { return s.counted("") == want })
	if ownOnly := s.Responses("")[state.None]; ownOnly.Total() != 0 {
		s.t.Error("the failure does not count for the server")
	}
	if !s.protocol.http2 {
		return // a client that closes may still read its response, see TestHTTPRequestOfAClientThatResets
	}
	s.client = s.newClient()
	var waiting sync.WaitGroup
	waiting.Go(func() {
		if r, err := s.send("GET", "/later/", nil); err == nil {
			r.Body.Close()
		}
	})
	eventually(s.t, "a request at a server", func() bool { return s.sites[0].held.Load()+s.sites[1].held.Load() == 1 })
	s.cancel()
	waiting.Wait()
	eventually(s.t, "an aborted request", func() bool { return strings.Contains(s.counted(""), "aborted:1") })
}

// scriptedWeb starts a service whose server answers each request with its X-Reply header, in which
// a bar stands for a line end. It closes after a response of HTTP/1.0.
func scriptedWeb(t *testing.T) (*testProxy, *requestLines) {
	s := newUnstartedProxy(t, Options{}, 0, startServer(t, loopback, func(c duplex) {
		for in := bufio.NewReader(c); ; {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			io.Copy(io.Discard, r.Body)
			reply := r.Header.Get("X-Reply")
			if io.WriteString(c, strings.ReplaceAll(reply, "|", "\r\n")); strings.HasPrefix(reply, "HTTP/1.0") {
				return
			}
		}
	}))
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.set(state.OptHTTP, state.Bool(true))
	s.set(state.OptHTTPLog, state.Bool(true))
	s.start()
	return s, s.logRequests()
}

func scripted(path, reply, body string) string {
	return fmt.Sprintf("PUT %s HTTP/1.1\r\nHost: h:81\r\nX-Reply: %s\r\nContent-Length: %d\r\n\r\n%s", path, reply, len(body), body)
}

func TestHTTPLogOfUnusualExchanges(t *testing.T) {
	const ok = "HTTP/1.1 200 OK|Content-Length: 2||ok"
	cases := []struct {
		name, sent string
		want       []string
	}{
		{"pipelined", scripted("/1", ok, "a") + "\r\n" + scripted("/2", "HTTP/1.1 404 No|Content-Length: 0||", "bcd") + scripted("/3", ok, ""), []string{
			"default server=true PUT h/1 200 answered 1/2", "default server=true PUT h/2 404 answered 3/0", "default server=true PUT h/3 200 answered 0/2",
		}},
		{"an interim response", scripted("/", "HTTP/1.1 103 Hints||"+ok, ""), []string{"default server=true PUT h/ 200 answered 0/2"}},
		{"no length", scripted("/", "HTTP/1.0 200 OK||until the end", ""), []string{"default server=true PUT h/ 200 server_closed 0/13"}},
		{"cut off", scripted("/", "HTTP/1.0 200 OK|Content-Length: 9||half", ""), []string{"default server=true PUT h/ 200 server_closed 0/4"}},
		{
			"an upgrade", "GET /ws HTTP/1.1\r\nHost: h\r\nUpgrade: websocket\r\nX-Reply: HTTP/1.1 101 Go|Upgrade: websocket||frames\r\n\r\n",
			[]string{"default server=true GET h/ws 101 answered 0/0"},
		},
		{"malformed after a good one", scripted("/", ok, "") + "GET / HTTP/1.1\r\nno colon\r\n\r\n", []string{
			"default server=true PUT h/ 200 answered 0/2", "default server=false   400 bad_request 0/38",
		}},
		{"a long path", scripted("/"+strings.Repeat("x", 5000), ok, ""), []string{"default server=true PUT h/" + strings.Repeat("x", 299) + " 200 answered 0/2"}},
	}
	s, log := scriptedWeb(t)
	for _, c := range cases {
		t.Log(c.name)
		client := s.dial()
		io.WriteString(client, c.sent)
		log.want(c.want...)
		client.Close()
	}
	if got, want := s.counted(""), "[1xx:1 2xx:7 4xx:2]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestHTTPLogOfARoutedService(t *testing.T) {
	s, log := scriptedWeb(t)
	s.set(state.OptHTTPLog, state.Bool(false))
	s.route("*/quiet", "quiet", site(t, "quiet"))
	s.route("*/loud", "loud", site(t, "loud"))
	s.apply(state.Set{Service: "loud", Option: state.OptHTTPLog, Value: state.Bool(true)})
	s.answers("h/quiet", 200).Close()
	s.answers("h/loud", 200).Close()
	if got := log.take(1); len(got) != 1 || !strings.HasPrefix(got[0], "loud server=true GET h/loud 200") {
		t.Errorf("got %q, want only the request for loud", got)
	}
}

// logsLateResponse is a scenario.
func logsLateResponse(s *httpRig) {
	log := s.logRequests()
	s.set(state.OptHTTPLog, state.Bool(true))
	s.set(state.OptResponseTimeout, state.Int(100))
	s.want(s.do("GET", "/later/", nil)[:3], "504")
	if got := log.take(1); len(got) != 1 || !strings.HasPrefix(got[0], "default server=true GET localhost/later/ 504 response_timeout") {
		s.t.Errorf("got %q, want one line with the server and status 504", got)
	}
}

func TestHTTPRequestOfAClientThatResets(t *testing.T) {
	s, log := scriptedWeb(t)
	client := s.dial()
	io.WriteString(client, scripted("/", "HTTP/1.1 100 Continue||", ""))
	client.Read(make([]byte, 100))
	resetConn(client)
	log.want("default server=true PUT h/ 0 client_reset 0/0")
	if got := s.counted(""); got != "[aborted:1]" {
		t.Errorf("got %s, want one aborted request", got)
	}
}

// Where responses cannot be told apart, the requests must not pile up.
func TestHTTPTracesAreBounded(t *testing.T) {
	s, _ := scriptedWeb(t)
	client := s.dial()
	defer client.Close()
	io.WriteString(client, strings.Repeat(scripted("/", "HTTP/1.1 200 OK||", ""), 200))
	eventually(t, "requests that were given up", func() bool { c := s.Responses("")[0]; return c.Total() == 200-64 })
}

func TestResponseTimeBuckets(t *testing.T) {
	var r tally.Responses
	bounds := tally.ResponseTimeBounds
	r.Count(0, tally.ClassOf(200), bounds[0])
	r.Count(1, tally.ClassOf(999), bounds[0]+1000)
	r.Count(77, tally.ClassOf(503), 2*bounds[len(bounds)-1])
	r.Count(0, tally.Failed, bounds[3])
	want := ResponseCounts{Micros: 60_002_001}
	want.ByClass[2], want.ByClass[5], want.ByClass[tally.Failed] = 1, 2, 1
	want.ByTime[0], want.ByTime[1], want.ByTime[len(bounds)] = 1, 1, 1
	if got := r.Counts(); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTracingARequestAllocatesNothing(t *testing.T) {
	s, _ := scriptedWeb(t)
	logged, f := 0, s.frontend("")
	s.SetHooks(Hooks{OnHTTP: func(r []*HTTPRecord) { logged += len(r) }})
	meter := &requestMeter{engine: s.engine, turnTime: new(time.Now())}
	var x httpExchange
	x.init(f, requester{arrival: new(arriveAt(f.listenersInUse()[0]))}, state.ForwardedKeep)
	x.trace(meter, &conn{frontend: f, server: f.backend.Server(0)}, 0, 1)
	request, response := []byte(requestFor("h/path")), []byte("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
	out := make([]byte, 0, 1024)
	n := tier.AllocsPerRun(t, 1000, func() {
		x.FromClient(out, request, nil)
		x.FromServer(response)
		x.Restart()
		meter.flush()
	})
	if n != 0 || logged != 1001 {
		t.Errorf("%v allocations for each of %d requests, want none for 1001", n, logged)
	}
}
