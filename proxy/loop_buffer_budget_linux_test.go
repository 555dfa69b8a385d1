package proxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/proxy/internal/sock"
	"pen/state"
)

// pour writes until the connection fails.
func pour(c duplex) {
	for block := make([]byte, 64<<10); ; {
		if _, err := c.Write(block); err != nil {
			return
		}
	}
}

func TestStalledReadersAreResetBeyondTheBudget(t *testing.T) {
	const memory = 16 << 20
	s := newTestProxy(t, Options{Memory: memory}, startServer(t, loopback, pour))
	first := s.dial()
	eventually(t, "its buffers are measured", func() bool { return s.Buffers().Bytes > 0 })
	if b := s.Buffers(); b.MaxBytes != memory/bufferShare {
		t.Errorf("got %+v, want a quarter of the memory", b)
	}
	for range 100 {
		c, err := net.DialTimeout("tcp", s.Address(""), hangs) // the reset can come before this returns
		if err == nil {
			t.Cleanup(func() { c.Close() })
			c.SetDeadline(time.Now().Add(hangs))
			_, err = c.Read(make([]byte, 1))
		}
		if err != nil && !errors.Is(err, syscall.ECONNRESET) {
			t.Fatal(err)
		}
		eventually(t, "the budget is kept", func() bool { return s.Buffers().Bytes <= memory/bufferShare })
	}
	eventually(t, "some are reset", func() bool { return s.Buffers().Resets > 0 })
	cut(t, "the reader that has stalled longest", first)
	s.SetMode(Standby)
	eventually(t, "the budget is free", func() bool { return s.Buffers().Bytes == 0 })
}

func TestIdleConnectionsOutliveAFullBudget(t *testing.T) {
	s := newTestProxy(t, Options{Memory: 16 << 20}, startServer(t, loopback, func(c duplex) {
		var wish [1]byte
		if io.ReadFull(c, wish[:]); wish[0] == 'p' {
			pour(c)
		}
		echo(c)
	}))
	idle := s.dial()
	io.WriteString(idle, "e")
	exchange(t, idle, "before")
	for range 100 {
		io.WriteString(s.dial(), "p")
	}
	eventually(t, "some are reset", func() bool { return s.Buffers().Resets > 0 })
	exchange(t, idle, "after")
}

func TestDataThatWaitsOnlyInSocketsIsMeasured(t *testing.T) {
	needNativeSockets(t)
	const size = 512 << 10 // more than the client's socket takes, and less than pen's
	s := newTestProxy(t, Options{Memory: 4 << 30}, startServer(t, loopback, func(c duplex) {
		c.Write(make([]byte, size))
		echo(c)
	}))
	c := s.dial()
	eventually(t, "it is measured", func() bool { return s.Buffers().Bytes > 0 })
	if _, err := io.ReadFull(c, make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the budget is free", func() bool { return s.Buffers().Bytes == 0 })
}

func TestStalledUploadWaitsAtItsSender(t *testing.T) {
	needNativeSockets(t)
	s := newTestProxy(t, Options{Memory: 64 << 20}, startServer(t, loopback, func(duplex) { <-t.Context().Done() }))
	c := s.dial()
	go c.Write(make([]byte, 1<<20)) // Linux alone would take it all for the server
	eventually(t, "pen has stopped reading", func() bool {
		pipes, buffers := s.engine.buffersInUse()
		return pipes+buffers > 0 && s.Buffers().Bytes > 0
	})
}

// serverSockets returns what the sockets to the servers hold, and the size of their receive buffers.
func (s *testProxy) serverSockets() (held, size int) {
	for _, sum := range awaitLoops(s.engine, func(l *loop) (sum [2]int) {
		l.conns.all(func(c *conn) {
			if c.phase == phaseOpen {
				held, size := sock.Buffered(c.half[serverSide].fd)
				sum[0], sum[1] = sum[0]+held, sum[1]+size
			}
		})
		return sum
	}) {
		held, size = held+sum[0], size+sum[1]
	}
	return held, size
}

func TestReceiveBufferIsNotShrunkWhenMemoryIsTight(t *testing.T) {
	needNativeSockets(t)
	s := newTestProxy(t, Options{Memory: 4 << 30}, startServer(t, loopback, pour))
	if _, err := io.CopyN(io.Discard, s.dial(), 16<<20); err != nil {
		t.Fatal(err)
	}
	eventually(t, "pen has stopped reading", func() bool { return s.Buffers().Bytes > 0 })
	_, before := s.serverSockets()
	s.engine.buffers.used.Add(s.Buffers().MaxBytes / 2)
	for range 2 {
		s.engine.onAllLoops((*loop).keepBufferBudget)
	}
	if held, size := s.serverSockets(); size < before {
		t.Errorf("a buffer that holds %d bytes went from %d to %d", held, before, size)
	}
}

func TestReceiveBufferIsFrozenOnlyWhileMemoryIsTight(t *testing.T) {
	needNativeSockets(t)
	s := newTestProxy(t, Options{Memory: 16 << 30}, startServer(t, loopback, pour))
	c := s.dial()
	for _, step := range []struct {
		others int64
		frozen bool
	}{{3 << 30, true}, {-3 << 30, false}} {
		s.engine.buffers.used.Add(step.others)
		s.engine.onAllLoops((*loop).keepBufferBudget)
		eventually(t, "the bound follows the budget", func() (ok bool) {
			io.CopyN(io.Discard, c, 1<<20)
			s.engine.onAllLoops(func(l *loop) {
				l.conns.all(func(c *conn) { ok = c.half[serverSide].is(receiveFrozen) == step.frozen })
			})
			return ok
		})
	}
}

// sip reads a little at a time for that long, too slowly for the kernel to ask pen for more.
func sip(t *testing.T, r io.Reader, d time.Duration) {
	t.Helper()
	const every = 50 * time.Millisecond
	pace := time.NewTicker(every)
	defer pace.Stop()
	for range d / every {
		<-pace.C
		if _, err := io.CopyN(io.Discard, r, 16<<10); err != nil {
			t.Fatalf("the slow reader: %v", err)
		}
	}
}

func TestSlowReaderOutlivesThoseThatHaveJustStalled(t *testing.T) {
	needNativeSockets(t)
	s := newTestProxy(t, Options{Memory: 8 << 30, Loops: 2}, startServer(t, loopback, pour))
	slow := s.dial()
	slow.(*net.TCPConn).SetReadBuffer(64 << 10)
	eventually(t, "it is measured", func() bool { return s.Buffers().Bytes > 0 })
	sip(t, slow, 2*time.Second)
	for range 20 {
		s.dial().Read(make([]byte, 1))
	}
	sip(t, slow, 500*time.Millisecond)
	s.engine.onAllLoops((*loop).keepBufferBudget)
	b := s.Buffers()
	s.engine.buffers.used.Add(b.MaxBytes - b.MaxBytes/measureShare - b.Bytes*3/4)
	s.engine.onAllLoops((*loop).keepBufferBudget)
	eventually(t, "some are reset", func() bool { return s.Buffers().Resets > 0 })
	if _, err := io.CopyN(io.Discard, slow, 1<<20); err != nil {
		t.Errorf("the slow reader: %v", err)
	}
}

func TestResetIsLeftToTheLoopOfTheStalledReader(t *testing.T) {
	e := &engine{}
	own, other := &loop{engine: e}, &loop{engine: e, ended: true}
	e.loops.Store(&[]*loop{own, other})
	other.buffers.blocked.Store(&[]blockedConn{{loop: other, bytes: 100, stalled: time.Second}})
	left, freed := own.resetStalled([]blockedConn{{loop: own, bytes: 1000, stalled: -time.Second}}, 100)
	if asked := other.buffers.asked.Load(); len(left) != 1 || freed != 0 || !asked {
		t.Errorf("%d left, %d bytes freed, other loop asked: %v; want 1, 0, true", len(left), freed, asked)
	}
}

// newLongPolls starts a service with http_reuse and a budget of 4 MiB. Its server answers /poll when
// finish is called, and /download without end. poll returns a client whose request, with a cookie of
// that size, waits on a connection from the pool.
func newLongPolls(t *testing.T) (s *testProxy, poll func(size int) duplex, finish func()) {
	polled := make(chan struct{}, 1)
	waiting, finish := context.WithCancel(t.Context())
	s = newWeb(t, Options{Memory: 16 << 20}, startServer(t, loopback, func(c duplex) {
		for in := bufio.NewReader(c); ; io.WriteString(c, "HTTP/1.1 204 No Content\r\n\r\n") {
			switch r, err := http.ReadRequest(in); {
			case err != nil:
				return
			case r.URL.Path == "/poll":
				polled <- struct{}{}
				<-waiting.Done()
			case r.URL.Path == "/download":
				io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
				pour(c)
			}
		}
	}))
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.set(state.OptHTTPReuse, state.Bool(true))
	return s, func(size int) duplex {
		c := s.answers("a.test/", http.StatusNoContent)
		fmt.Fprintf(c, "GET /poll HTTP/1.1\r\nHost: a.test\r\nCookie: %s\r\n\r\n", strings.Repeat("x", size))
		select {
		case <-polled:
		case <-time.After(hangs):
			t.Fatal("the poll has not reached the server")
		}
		return c
	}, finish
}

func TestLargeWaitingRequestsCountInTheBudget(t *testing.T) {
	s, poll, finish := newLongPolls(t)
	c := poll(20_000)
	eventually(t, "its copy is measured", func() bool { return s.Buffers().Bytes >= bufferSize })
	finish()
	if got := headStatus(t, bufio.NewReader(c), ""); got != http.StatusNoContent {
		t.Errorf("within the budget: got status %d, want 204", got)
	}
	eventually(t, "the budget is free", func() bool { return s.Buffers().Bytes == 0 })
}

func TestLongPollsOutliveAFullBudget(t *testing.T) {
	s, poll, finish := newLongPolls(t)
	polls := []duplex{poll(100), poll(15_000)}
	for range 100 {
		io.WriteString(s.dial(), requestFor("a.test/download"))
	}
	eventually(t, "some are reset", func() bool { return s.Buffers().Resets > 0 })
	finish()
	for _, c := range polls {
		if got := headStatus(t, bufio.NewReader(c), ""); got != http.StatusNoContent {
			t.Errorf("got status %d, want 204", got)
		}
	}
}
