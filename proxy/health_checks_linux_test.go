package proxy

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"pen/proxy/internal/backend"
	"pen/state"
)

// page is a server that answers each request with a status that can be changed, and its name.
type page struct {
	at     string
	status atomic.Int64
	asked  atomic.Int64
	first  atomic.Pointer[string] // line that came before the first request, if it is a PROXY header
}

func newPage(t testing.TB, name string) *page { return newPageAt(t, name, loopback) }

func newPageAt(t testing.TB, name, at string) *page {
	p := &page{}
	p.status.Store(200)
	p.at = startServer(t, at, func(c duplex) {
		r := bufio.NewReader(c)
		if head, _ := r.Peek(5); string(head) == "PROXY" {
			line, _ := r.ReadString('\n')
			ends := endsOf(c)
			if line == fmt.Sprintf("PROXY TCP4 %s %s %d %d\r\n", ends.Local.Addr(), ends.Client.Addr(), ends.Local.Port(), ends.Client.Port()) {
				line = "its own ends"
			}
			p.first.Store(&line)
		}
		request, err := http.ReadRequest(r)
		if err != nil {
			return
		}
		if request.UserAgent() == "pen" {
			p.asked.Add(1)
		}
		fmt.Fprintf(c, "HTTP/1.1 %d X\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", p.status.Load(), len(name), name)
	})
	return p
}

// checked sets a check and times that suit a test.
func (s *testProxy) checked(check string, more ...state.Op) {
	s.t.Helper()
	s.apply(append([]state.Op{
		state.SetLevel{Level: state.NewestLevel},
		state.Set{Option: state.OptHealth, Value: state.Text(check)},
		state.Set{Option: state.OptHealthInterval, Value: state.Int(state.MinHealthTime)},
		state.Set{Option: state.OptRoundRobin, Value: state.Bool(true)},
	}, more...)...)
}

// get asks for a page, and returns who has answered.
func (s *testProxy) get() string {
	s.t.Helper()
	c := s.dial()
	defer c.Close()
	io.WriteString(c, "GET / HTTP/1.0\r\n\r\n")
	text := all(s.t, c)
	return text[strings.Index(text, "\r\n\r\n")+4:]
}

// reaches reports who answers so many clients.
func (s *testProxy) reaches(n int) string {
	s.t.Helper()
	seen := map[string]bool{}
	for range n {
		seen[s.get()] = true
	}
	who := ""
	for _, name := range []string{"A", "B", "C"} {
		if seen[name] {
			who += name
		}
	}
	return who
}

// saysDown waits until the state says of a server what is wanted; "": that it is well.
func (s *testProxy) saysDown(i int, why string) {
	s.t.Helper()
	eventually(s.t, fmt.Sprintf("server %d: %q", i, why), func() bool {
		return s.machine.View().Service("").Servers[i].Down.Reason == why
	})
}

func TestServerThatAnswersWronglyGetsNoClients(t *testing.T) {
	a, b := newPage(t, "A"), newPage(t, "B")
	s := newTestProxy(t, Options{}, a.at, b.at)
	s.checked("http /")
	if got := s.reaches(4); got != "AB" {
		t.Errorf("both are well: got %s", got)
	}
	a.status.Store(503)
	s.saysDown(0, "HTTP 503 instead of 200-399")
	if got := s.reaches(4); got != "B" {
		t.Errorf("A is down: got %s", got)
	}
	if got := s.Servers("")[0]; !got.Skipped || got.Down.Reason == "" || got.FailedAt != 0 {
		t.Errorf("got %+v", got)
	}

	// A page that breaks everywhere cuts off nobody.
	stands := s.dial()
	b.status.Store(500)
	s.saysDown(1, "HTTP 500 instead of 200-399")
	if got := s.reaches(4); got != "AB" {
		t.Errorf("both are down: got %s", got)
	}
	io.WriteString(stands, "GET / HTTP/1.0\r\n\r\n")
	if text := all(t, stands); !strings.HasPrefix(text, "HTTP/1.1 50") {
		t.Errorf("who had a connection got %q", text)
	}
	if got := s.FailedServices(); len(got) != 1 {
		t.Errorf("services without a server that is well: %v", got)
	}

	a.status.Store(200)
	s.saysDown(0, "")
	if got := s.reaches(4); got != "A" {
		t.Errorf("A is back: got %s", got)
	}
	s.apply(state.Set{Option: state.OptHealth, Value: state.Text("")})
	s.saysDown(1, "")
	if got := s.reaches(4); got != "AB" {
		t.Errorf("no checks: got %s", got)
	}
}

// TestNewHolderKnowsWhoIsDown: and it alone asks.
func TestNewHolderKnowsWhoIsDown(t *testing.T) {
	a, b := newPage(t, "A"), newPage(t, "B")
	s := newTestProxy(t, Options{Standby: true}, a.at, b.at)
	s.checked("http /", state.Set{Option: state.OptHealthInterval, Value: state.Int(state.MaxHealthTime)}, state.Set{Option: state.OptHealthFall, Value: state.Int(1000)})
	server := s.machine.View().Service("").Servers[0]
	s.apply(state.UpdateHealth{Index: 0, Was: server.Address, Port: server.Port, To: state.Down{Since: 1, Reason: "HTTP 503 instead of 200-399"}})
	if n := a.asked.Load() + b.asked.Load(); n != 0 {
		t.Errorf("a standby has asked %d times", n)
	}
	a.status.Store(503)
	s.SetMode(Serving)
	if got := s.reaches(4); got != "B" {
		t.Errorf("got %s", got)
	}
	eventually(t, "checks of the holder", func() bool { return a.asked.Load() > 0 && b.asked.Load() > 0 })
	a.status.Store(200)
	s.set(state.OptHealthInterval, state.Int(state.MinHealthTime))
	s.saysDown(0, "")
}

func TestChecksBeginWithAProxyHeader(t *testing.T) {
	for _, at := range []string{loopback, ordinaryPort(t)} {
		a := newPageAt(t, "A", at)
		s := newTestProxy(t, Options{}, a.at)
		s.checked("http /", state.Set{Option: state.OptProxyOut, Value: state.Int(int(state.ProxyV1))})
		eventually(t, "a header", func() bool { return a.first.Load() != nil })
		if got := *a.first.Load(); got != "its own ends" {
			t.Errorf("got %q, want the ends of the check's connection", got)
		}
	}
}

func TestProgramsRunOnlyWhereTheyAreAllowed(t *testing.T) {
	a, b := newPage(t, "A"), newPage(t, "B")
	s := newTestProxy(t, Options{}, a.at, b.at)
	s.checked("exec /bin/false")
	if got := s.reaches(4); got != "AB" || s.Servers("")[0].Checks != 0 {
		t.Errorf("got %s, %+v", got, s.Servers("")[0])
	}
	s.setLocal(Local{Programs: []string{"/bin/false"}})
	s.saysDown(0, "exit status 1, with no output")
}

// TestEmergencyServerStandsForAllThatAreDown: it is there for that.
func TestEmergencyServerStandsForAllThatAreDown(t *testing.T) {
	a, c := newPage(t, "A"), newPage(t, "C")
	s := newTestProxy(t, Options{}, a.at)
	s.server(state.Emergency, c.at, nil)
	s.checked("http /")
	a.status.Store(503)
	s.saysDown(0, "HTTP 503 instead of 200-399")
	if got := s.reaches(3); got != "C" {
		t.Errorf("got %s", got)
	}
}

// TestNobodyMeetsAStandbyForThePrimary: also when there is no primary.
func TestNobodyMeetsAStandbyForThePrimary(t *testing.T) {
	var standby atomic.Bool
	at := startServer(t, loopback, func(c duplex) {
		first := make([]byte, 4)
		if _, err := io.ReadFull(c, first); err != nil || first[0] != 0 {
			io.WriteString(c, "A") // a client
			return
		}
		io.WriteString(c, "N"+"R\x00\x00\x00\x08\x00\x00\x00\x00"+"Z\x00\x00\x00\x05I")
		row := "D\x00\x00\x00\x0b\x00\x01\x00\x00\x00\x01"
		io.WriteString(c, row+map[bool]string{true: "t", false: "f"}[standby.Load()]+"Z\x00\x00\x00\x05I")
		io.Copy(io.Discard, c)
	})
	s := newTestProxy(t, Options{}, at)
	s.checked("postgres primary")
	ask := func() string {
		c := s.dial()
		defer c.Close()
		io.WriteString(c, "hello")
		answer, _ := io.ReadAll(c)
		return string(answer)
	}
	if got := ask(); got != "A" {
		t.Errorf("the primary: got %q", got)
	}
	standby.Store(true)
	s.saysDown(0, "a standby, not the primary")
	if got := ask(); got != "" {
		t.Errorf("a standby: got %q", got)
	}
}

// ordinaryPort is an address with a port that the system gives to nobody, as those of servers are.
func ordinaryPort(t testing.TB) string {
	for range 1000 {
		port := 20000 + rand.N(10000) // at random, or two processes would both find the first one free
		if l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			defer l.Close()
			return l.Addr().String()
		}
	}
	t.Fatal("no port is left")
	return ""
}

// TestChecksOfManyServersGiveTheirFilesBack: one goroutine makes them, and no descriptor stays.
func TestChecksOfManyServersGiveTheirFilesBack(t *testing.T) {
	a := newPageAt(t, "A", ordinaryPort(t))
	s := newTestProxy(t, Options{}, a.at)
	before := s.engine.inUse.Load()
	s.checked("http /")
	a.status.Store(503)
	s.saysDown(0, "HTTP 503 instead of 200-399")
	a.status.Store(200)
	s.saysDown(0, "")
	s.checked("none")
	eventually(t, "as many files as before", func() bool { return s.engine.inUse.Load() == before })
}

// TestServerWhoseNameDoesNotResolve: it is out, and the others are checked and serve.
func TestServerWhoseNameDoesNotResolve(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}
	a, b := newPage(t, "A"), newPage(t, "B")
	s := newTestProxy(t, Options{}, a.at, b.at)
	s.apply(state.SetServer{Index: 2, Fields: state.FieldAddress | state.FieldPort, Server: state.Server{Address: state.Address{Host: "gone.example"}, Port: 80}})
	s.checked("http /")
	a.status.Store(503)
	s.saysDown(0, "HTTP 503 instead of 200-399")
	if got := s.reaches(4); got != "B" {
		t.Errorf("got %s, want B", got)
	}
	a.status.Store(200)
	s.saysDown(0, "")
	if got := s.reaches(4); got != "AB" {
		t.Errorf("got %s, want both", got)
	}
	if got := s.FailedServices(); len(got) > 0 {
		t.Errorf("failed services: %v", got)
	}
}

// TestAServerThatIsNotCheckedAnyMoreIsBackOnce: other changes may come before the state knows.
func TestAServerThatIsNotCheckedAnyMoreIsBackOnce(t *testing.T) {
	var down, up atomic.Int64
	a, b := newPage(t, "A"), newPage(t, "B")
	s := newTestProxy(t, Options{OnServerTransition: func(c backend.ServerTransition) {
		if c.Down {
			down.Add(1)
		} else {
			up.Add(1)
		}
	}}, a.at, b.at)
	s.checked("http /")
	a.status.Store(503)
	s.saysDown(0, "HTTP 503 instead of 200-399")
	eventually(t, "it is reported, which may be after the state knows", func() bool { return down.Load() > 0 })
	s.set(state.OptHealth, state.Text(""))
	for i := range 3 {
		s.set(state.OptTimeout, state.Int(i+1))
	}
	if down.Load() != 1 || up.Load() != 1 {
		t.Errorf("reported %d times that it is down and %d times that it is back, want 1 and 1", down.Load(), up.Load())
	}
	s.saysDown(0, "")
}
