package proxy

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/state"
)

// seen is what Hooks were told.
type seen struct {
	t testing.TB

	mu       sync.Mutex // guards the rest
	visits   []AccessRecord
	requests []string
}

func (s *seen) visit(v *AccessRecord) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.visits = append(s.visits, *v)
}

func (s *seen) request(r *Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = append(s.requests, fmt.Sprintf("%v>%v%s %s", r.Client, r.Server, r.Path, r.Data))
}

// next waits for a visit and takes it.
func (s *seen) next(why string) (v AccessRecord) {
	s.t.Helper()
	eventually(s.t, "a visit is reported: "+why, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.visits) == 0 {
			return false
		}
		v, s.visits = s.visits[0], s.visits[1:]
		return true
	})
	return v
}

// ends waits for a visit that ended so.
func (s *seen) ends(why Cause) AccessRecord {
	s.t.Helper()
	v := s.next(why.String())
	if v.Cause != why {
		s.t.Errorf("a visit ended %v, want %v: %+v", v.Cause, why, v)
	}
	return v
}

// records collects the access records of r from now on.
func (r *relay) records() *seen {
	w := &seen{t: r.t}
	r.setHooks(Hooks{OnClose: w.visit})
	return w
}

func TestAccessRecordsShowHowConnectionsEnded(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}
	part := make(chan func(duplex), 1) // what the server does
	servers := func(t *testing.T) []string {
		return []string{startServer(t, loopback, func(c duplex) { (<-part)(c) })}
	}
	p := newRelay(t, state.TCP, servers(t)...)
	records := p.records()
	start := time.Now()
	part <- echo
	c := p.dial()
	exchange(t, c, "hello")
	c.CloseWrite()
	all(t, c)
	c.Close()
	v := records.ends(ClientClosed)
	if v.Received != 5 || v.Sent != 5 || v.Server != 0 || v.Remembered || v.Failovers != 0 || v.Service == "" ||
		v.Client.Port() == 0 || !v.Client.Addr().IsLoopback() || v.Backend.Port() == 0 || v.TLS != (TLSInfo{}) {
		t.Errorf("got %+v", v)
	}
	if v.Began.Before(start.Add(-time.Second)) || v.Connect <= 0 || v.First < v.Connect || v.Total < v.First || v.Total > time.Since(start)+time.Second {
		t.Errorf("times: %+v", v)
	}

	part <- func(c duplex) { io.WriteString(c, "bye"); c.CloseWrite() }
	c = p.dial()
	all(t, c)
	c.Close()
	if v := records.ends(ServerClosed); !v.Remembered || v.Sent != 3 {
		t.Errorf("got %+v", v)
	}

	part <- echo
	c = p.dial()
	exchange(t, c, "x")
	resetter(t, c)
	c.Close()
	records.ends(ClientReset)

	part <- func(c duplex) { c.Read(make([]byte, 1)); resetter(t, c) }
	c = p.dial()
	io.WriteString(c, "x")
	c.Read(make([]byte, 1))
	records.ends(ServerReset)

	part <- echo
	c = p.dial()
	exchange(t, c, "x")
	_, _, last := p.front.connNumbers.usage()
	p.close(last)
	records.ends(ClosedByOperator)

	p.apply(state.Set{Option: state.OptIdle, Value: state.Int(1)})
	part <- echo
	p.dial()
	if v := records.ends(Idle); v.First != 0 || v.Total < time.Second {
		t.Errorf("got %+v", v)
	}
	p.apply(state.Set{Option: state.OptIdle, Value: state.Int(0)})

	part <- echo
	c = p.dial()
	exchange(t, c, "x")
	p.stop()
	records.ends(ShutDown)
}

func TestAccessRecordsShowWhyThereWasNoServer(t *testing.T) {
	servers := func(t *testing.T) []string { return []string{refusing(t), refusing(t)} }
	p := newRelay(t, state.TCP, servers(t)...)
	records := p.records()
	p.dial()
	if v := records.ends(ConnectFailed); v.Server != state.None || v.Failovers > 1 || v.Connect != 0 {
		t.Errorf("got %+v", v)
	}
	out := state.Server{OutUntil: present() + 60_000}
	p.apply(state.SetLevel{Level: 3}, state.SetServer{Index: 0, Fields: state.FieldOutUntil, Server: out}, state.SetServer{Index: 1, Fields: state.FieldOutUntil, Server: out})
	p.dial()
	records.ends(NoServer)
	if t.Failed() {
		return
	}
	p.apply(state.AppendACL{List: 1, Entry: state.ACLEntry{Addr: netip.MustParseAddr("127.0.0.1")}}, state.Set{Option: state.OptClientACL, Value: state.Int(1)})
	p.dial()
	records.ends(ClientDenied)
}

func TestAccessRecordsShowFailoverAndLimits(t *testing.T) {
	servers := func(t *testing.T) []string { return []string{startServer(t, loopback, echo), refusing(t)} }
	p := newRelay(t, state.TCP, servers(t)...)
	records := p.records()
	c := p.dial()
	exchange(t, c, "x")
	p.apply(state.SetServer{Index: 0, Fields: state.FieldSoft, Server: state.Server{Soft: 1}})
	p.dial()
	records.ends(ServersFull)
	c.Close()
	if v := records.ends(ClientClosed); v.Failovers != 1 || v.Server != 0 || v.Remembered {
		t.Errorf("got %+v", v)
	}
}

func TestFlowsAreVisits(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}
	s := newUDP(t, Options{Loops: 2}, 0, datagrams(t, loopback, called("a")))
	w := &seen{t: t}
	s.SetHooks(Hooks{OnClose: w.visit, OnRequest: w.request})
	s.set(state.OptIdle, state.Int(1))
	s.call().ask("hello", "a hello")
	v := w.ends(Idle)
	if v.Protocol != state.UDP || v.Received != 5 || v.Sent != 7 || v.First == 0 || v.Client.Port() == 0 {
		t.Errorf("got %+v", v)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.requests) != 1 || w.requests[0] != "127.0.0.1>127.0.0.1 hello" {
		t.Errorf("reported %q", w.requests)
	}
}

func TestAccessRecordsShowTLS(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, echo))
	w := &seen{t: t}
	s.SetHooks(Hooks{OnClose: w.visit, OnRequest: w.request})
	c := s.connect(s.client())
	io.WriteString(c, "secret")
	c.Read(make([]byte, 10))
	c.Close()
	v := w.ends(ClientClosed)
	if v.TLS.Version != tls.VersionTLS13 || v.TLS.Name != "localhost" || v.Received != 6 {
		t.Errorf("got %+v, TLS %+v", v, v.TLS)
	}
	plain := s.dial()
	io.WriteString(plain, "GET / HTTP/1.0\r\n\r\n")
	if v := w.ends(HandshakeFailed); v.TLS != (TLSInfo{}) || v.Server != state.None {
		t.Errorf("got %+v", v)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.requests) != 1 || !strings.HasSuffix(w.requests[0], " secret") {
		t.Errorf("reported %q", w.requests)
	}
}

// What a client sends is told in the pieces in which it is read, also when it comes
// with the handshake, and when there is so much that it would not be looked at.
func TestRequestsAreReportedAsTheyAreRead(t *testing.T) {
	s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
	w := &seen{t: t}
	s.SetHooks(Hooks{OnRequest: w.request})
	c := s.dial()
	exchange(t, c, "one\nand more")
	exchange(t, c, "two")
	big := strings.Repeat("x", 3000)
	go io.WriteString(c, big)
	if _, err := io.ReadFull(c, make([]byte, len(big))); err != nil {
		t.Fatal(err)
	}
	w.mu.Lock()
	if got := strings.Join(w.requests[:2], "|"); got != "127.0.0.1>127.0.0.1 one\nand more|127.0.0.1>127.0.0.1 two" {
		t.Errorf("reported %q", got)
	}
	if last := w.requests[2]; len(last) > MaxRequestData+len("127.0.0.1>127.0.0.1 ") {
		t.Errorf("reported %d bytes at once", len(last))
	}
	w.mu.Unlock()

	s.SetHooks(Hooks{})
	exchange(t, c, "nobody is told")
	s.SetHooks(Hooks{OnRequest: w.request})
	n := func() int { w.mu.Lock(); defer w.mu.Unlock(); return len(w.requests) }
	before, sent := n(), 8<<20
	go func() {
		c.Write(make([]byte, sent))
		c.CloseWrite()
	}()
	all(t, c)
	if got := n() - before; got < sent/bufferSize {
		t.Errorf("of %d bytes %d pieces were reported: some was spliced", sent, got)
	}
}

// Somebody who is told costs the loops no memory for each connection.
func TestHooksAllocateNothing(t *testing.T) {
	s := newTestProxy(t, Options{Loops: 1}, startServer(t, loopback, echo))
	s.SetHooks(Hooks{OnClose: func(*AccessRecord) {}, OnRequest: func(*Request) {}})
	exchange(t, s.dial(), "x")
	callLoops(s.engine, func(l *loop) struct{} {
		c := l.conns.alloc()
		c.frontend = s.frontend("")
		n := testing.AllocsPerRun(100, func() {
			l.openAccessInfo(c, 1)
			l.reportClosed(c, l.accessInfos.at(c.index))
		})
		if n != 0 {
			t.Errorf("%v allocations", n)
		}
		l.conns.recycle(c)
		return struct{}{}
	})
}
