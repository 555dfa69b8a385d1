package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pen/state"
)

// road is a way for bytes through a proxy. What dial returns has said hello where clients
// of that road have to.
type road struct {
	*testProxy
	dial func() net.Conn
}

// upgraded is how a connection begins that turns from HTTP to something else, and switching
// the answer.
const (
	upgraded  = "GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n"
	switching = "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n"
)

// allRoads are the ways that bytes go.
var allRoads = []string{"plain", "PROXY header", "TLS 1.2", "TLS 1.3", "HTTP", "HTTP in TLS"}

// twoRoads are one without and one with TLS.
var twoRoads = []string{"plain", "TLS 1.3"}

// onRoads runs a test on these roads, one after the other.
func onRoads(t *testing.T, roads []string, serve func(duplex), test func(t *testing.T, r road)) {
	for _, name := range roads {
		t.Run(name, func(t *testing.T) { onRoad(t, name, serve, test) })
	}
}

func onRoad(t *testing.T, name string, serve func(duplex), test func(t *testing.T, r road)) {
	var r road
	open := func(duplex) {} // what comes before the bytes of the test
	switch {
	case strings.HasPrefix(name, "HTTP"):
		open = func(c duplex) {
			head := make([]byte, 0, 4096)
			for !bytes.HasSuffix(head, []byte("\r\n\r\n")) {
				n, err := c.Read(head[len(head) : len(head)+1])
				if head = head[:len(head)+n]; err != nil {
					return
				}
			}
			io.WriteString(c, switching)
		}
	case name == "PROXY header":
		open = func(c duplex) {
			for b := make([]byte, 1); b[0] != '\n'; {
				if _, err := c.Read(b); err != nil {
					return
				}
			}
		}
	}
	at := startServer(t, loopback, func(c duplex) { open(c); serve(c) })
	r.testProxy = newUnstartedProxy(t, Options{}, 0, at)
	if strings.Contains(name, "TLS") {
		s := r.startSafe()
		cfg := s.client()
		if name == "TLS 1.2" {
			cfg.MaxVersion = tls.VersionTLS12
		}
		r.dial = func() net.Conn { return s.connect(cfg) }
	} else {
		r.start()
		r.dial = func() net.Conn { return r.testProxy.dial() }
	}
	switch {
	case strings.HasPrefix(name, "HTTP"):
		r.apply(state.SetLevel{Level: 2})
		r.set(state.OptHTTP, state.Bool(true))
		dial := r.dial
		r.dial = func() net.Conn {
			c := dial()
			io.WriteString(c, upgraded)
			got := make([]byte, len(switching))
			if _, err := io.ReadFull(c, got); err != nil || string(got) != switching {
				t.Fatalf("got %q, %v", got, err)
			}
			return c
		}
	case name == "PROXY header":
		r.apply(state.SetLevel{Level: 2})
		r.set(state.OptProxyOut, state.Int(int(state.ProxyV1)))
	}
	test(t, r)
}

// below is the TCP connection under c.
func below(c net.Conn) duplex {
	if secure, ok := c.(*tls.Conn); ok {
		return secure.NetConn().(duplex)
	}
	return c.(duplex)
}

// awaitDelivered waits until everything that was written to c has arrived.
func awaitDelivered(t testing.TB, c duplex) {
	eventually(t, "all has arrived", func() bool { return unsentOf(t, c) == 0 })
}

// What a server said before it broke off is delivered, though the client is slow, and
// then it learns that this was not all.
func TestBytesBeforeAResetOfTheServerAreDelivered(t *testing.T) {
	want := random(1 << 20)
	onRoads(t, allRoads, func(c duplex) {
		c.Write(want)
		awaitDelivered(t, c)
		resetter(t, c)
	}, func(t *testing.T, r road) {
		c := r.dial()
		below(c).SetReadBuffer(32 << 10)
		got := make([]byte, len(want))
		for n := 0; n < len(want); { // some 10 MB a second
			m, err := io.ReadFull(c, got[n:min(len(got), n+20_000)])
			if n += m; err != nil {
				t.Fatalf("%d bytes came, then %v", n, err)
			}
			time.Sleep(2 * time.Millisecond)
		}
		if !bytes.Equal(got, want) {
			t.Error("other bytes came")
		}
		cut(t, "the client", c)
		eventually(t, "closed", func() bool { return r.Stats("").Used == 0 })
	})
}

// upload is what a server got, and how that ended.
type upload struct {
	data []byte
	err  error
}

// slowly reads to the end, and begins when told.
func slowly(begin <-chan struct{}, all chan<- upload) func(duplex) {
	return func(c duplex) {
		<-begin
		data, err := io.ReadAll(c)
		all <- upload{data, err}
	}
}

// The same the other way.
func TestBytesBeforeAResetOfTheClientAreDelivered(t *testing.T) {
	want := random(1 << 20)
	begin, got := make(chan struct{}), make(chan upload, 10)
	close(begin)
	onRoads(t, allRoads, slowly(begin, got), func(t *testing.T, r road) {
		c := r.dial()
		c.Write(want)
		awaitDelivered(t, below(c))
		resetter(t, below(c))
		below(c).Close()
		if h := <-got; !bytes.Equal(h.data, want) || !errors.Is(h.err, syscall.ECONNRESET) {
			t.Errorf("%d bytes came, then %v; want all %d and a reset", len(h.data), h.err, len(want))
		}
	})
}

// Many clients, Python's among them, close without the notice of TLS. All that they sent
// comes, and then the end.
func TestTLSEndWithoutNoticeIsAnEnd(t *testing.T) {
	want := random(3 << 20)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		begin, got := make(chan struct{}), make(chan upload, 1)
		s := newSafe(t, Options{}, startServer(t, loopback, slowly(begin, got)))
		cfg := s.client()
		cfg.MaxVersion = version
		c := s.connect(cfg)
		go func() {
			c.Write(want)
			// Session tickets that nobody has read would make the close a reset.
			below(c).CloseWrite()
			below(c).CloseRead()
		}()
		eventually(t, "the server is held up", func() bool { return s.Servers("")[0].Sent > 0 })
		close(begin)
		if h := <-got; !bytes.Equal(h.data, want) || h.err != nil {
			t.Errorf("%x: %d bytes came, then %v; want all %d and the end", version, len(h.data), h.err, len(want))
		}
	}
}

// frugal reads no more of TLS than it needs, as OpenSSL does. So what its owner does not want
// stays in the socket.
type frugal struct {
	net.Conn
	left int // of the record that is being read
}

func (f *frugal) Read(b []byte) (int, error) {
	if f.left == 0 {
		head := b[:min(len(b), 5)]
		if _, err := io.ReadFull(f.Conn, head); err != nil {
			return 0, err
		}
		f.left = int(binary.BigEndian.Uint16(head[3:]))
		return len(head), nil
	}
	n, err := f.Conn.Read(b[:min(len(b), f.left)])
	f.left -= n
	return n, err
}

// A client that says something and closes at once has read nothing since the handshake. If there
// is something for it, its kernel breaks off.
func TestTLSClientWhoOnlySendsIsNotBrokenOff(t *testing.T) {
	for _, asked := range []state.ClientCertificate{state.ClientCertificateOff, state.ClientCertificateRequest} {
		begin, got := make(chan struct{}), make(chan upload, 1)
		close(begin)
		s := newSafe(t, Options{}, startServer(t, loopback, slowly(begin, got)))
		s.set(state.OptTLSClient, state.Int(int(asked)))
		cfg := s.client()
		cfg.ClientSessionCache = tls.NewLRUClientSessionCache(1) // else nobody sends tickets
		c := tls.Client(&frugal{Conn: s.dial()}, cfg)
		if err := c.Handshake(); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the server is there", func() bool { return s.Servers("")[0].Conns == 1 })
		io.WriteString(c, "last words")
		c.NetConn().Close()
		if h := <-got; string(h.data) != "last words" || h.err != nil {
			t.Errorf("client certificates %v: got %q, then %v; want all and the end", asked, h.data, h.err)
		}
	}
}

// A record that was cut in two is no end.
func TestTLSEndWithinARecordIsAReset(t *testing.T) {
	begin, got := make(chan struct{}), make(chan upload, 1)
	close(begin)
	s := newSafe(t, Options{}, startServer(t, loopback, slowly(begin, got)))
	c := s.connect(s.client())
	io.WriteString(c, "whole")
	below(c).Write([]byte{23, 3, 3, 0, 100, 1, 2, 3})
	below(c).CloseWrite()
	if h := <-got; string(h.data) != "whole" || !errors.Is(h.err, syscall.ECONNRESET) {
		t.Errorf("got %q, then %v; want the whole record and a reset", h.data, h.err)
	}
}

func TestTLSHalfCloseWithoutNoticeGetsItsAnswer(t *testing.T) {
	for _, web := range []bool{false, true} {
		s := newSafe(t, Options{}, startServer(t, loopback, func(c duplex) {
			q, _ := io.ReadAll(c)
			fmt.Fprintf(c, "%d bytes", len(q))
		}))
		s.set(state.OptHTTP, state.Bool(web))
		c := s.connect(s.client())
		io.WriteString(c, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		below(c).CloseWrite()
		if got := all(t, c); !strings.HasSuffix(got, " bytes") {
			t.Errorf("http %v: got %q, want the answer", web, got)
		}
	}
}

// Whom pen cuts off must not take a part for the whole, whoever was sending. What was
// in hand comes first.
func TestWhatIsCutOffDoesNotLookComplete(t *testing.T) {
	ways := map[string]func(r road){
		"close": func(r road) { r.CloseConnection("", r.soleConn().Slot) },
		"idle":  func(r road) { r.set(state.OptIdle, state.Int(1)) },
		"end":   func(r road) { r.stop() },
	}
	for way, end := range ways {
		t.Run(way, func(t *testing.T) {
			part := random(100 << 10)
			sideBySide(t, allRoads, func(t *testing.T, name string) {
				got := make(chan upload, 10)
				serve := func(c duplex) {
					c.Write(part)
					data, err := io.ReadAll(c)
					got <- upload{data, err}
				}
				test := func(t *testing.T, r road) {
					c := r.dial()
					c.Write(part)
					if _, err := io.ReadFull(c, make([]byte, len(part))); err != nil {
						t.Fatal(err)
					}
					eventually(t, "the server has it", func() bool { return r.Servers("")[0].Sent >= uint64(len(part)) })
					end(r)
					cut(t, "the client", c)
					if h := <-got; !bytes.Equal(h.data, part) || !errors.Is(h.err, syscall.ECONNRESET) {
						t.Errorf("the server got %d bytes, then %v; want %d and a reset", len(h.data), h.err, len(part))
					}
				}
				onRoad(t, name, serve, test)
			})
		})
	}
}

// Between two requests of HTTP nothing can be cut off: who waits there sees a clean end.
func TestHTTPBetweenRequestsIsClosedCleanly(t *testing.T) {
	answer := "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprint("TLS ", secure), func(t *testing.T) {
			ends := make(chan error, 1)
			at := startServer(t, loopback, func(c duplex) {
				io.ReadAtLeast(c, make([]byte, 1000), 10)
				io.WriteString(c, answer)
				_, err := io.Copy(io.Discard, c)
				ends <- err
			})
			var s *testProxy
			var c net.Conn
			if secure {
				safe := newSafe(t, Options{}, at)
				safe.set(state.OptHTTP, state.Bool(true))
				s, c = safe.testProxy, safe.connect(safe.client())
			} else {
				s = newWeb(t, Options{}, at)
				c = s.dial()
			}
			io.WriteString(c, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
			got := make([]byte, len(answer))
			if _, err := io.ReadFull(c, got); err != nil || string(got) != answer {
				t.Fatalf("got %q, %v", got, err)
			}
			eventually(t, "pen knows that the answer is over", func() bool {
				return slices.Contains(callLoops(s.engine, func(l *loop) (between bool) {
					l.conns.all(func(c *conn) { between = c.phase == phaseOpen && l.isBetweenRequests(c) })
					return between
				}), true)
			})
			s.stop()
			if rest := all(t, c); rest != "" {
				t.Errorf("then %q", rest)
			}
			if err := <-ends; err != nil {
				t.Errorf("the server's end: %v", err)
			}
		})
	}
}

// A process that ends waits a moment for who is slow, and no longer.
func TestShutdownDoesNotWaitForAPeerThatReadsNothing(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}
	onRoads(t, twoRoads, func(c duplex) { c.Write(make([]byte, 32<<20)) }, func(t *testing.T, r road) {
		c := r.dial()
		eventually(t, "held up", func() bool {
			before := r.Servers("")[0].Received
			time.Sleep(20 * time.Millisecond)
			return before > 0 && before == r.Servers("")[0].Received
		})
		done := make(chan struct{})
		go func() { r.stop(); close(done) }()
		select {
		case <-done:
		case <-time.After(lingerTimeout):
			t.Error("it waits for long")
		}
		cut(t, "the client", c)
	})
}

// A client that reads slowly is not idle, though nothing passes through pen meanwhile.
func TestSlowReadersAreNotIdle(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}
	want := 3 << 20
	serve := func(c duplex) { c.Write(make([]byte, want)) }
	test := func(t *testing.T, r road) {
		r.set(state.OptIdle, state.Int(1))
		c := r.dial()
		below(c).SetReadBuffer(32 << 10)
		below(c).SetDeadline(time.Now().Add(30 * time.Second))
		n, buf := 0, make([]byte, want/16)
		for {
			m, err := io.ReadFull(c, buf)
			n += m
			if err != nil {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		if n != want {
			t.Errorf("%d bytes came, want %d", n, want)
		}
	}
	sideBySide(t, twoRoads, func(t *testing.T, name string) { onRoad(t, name, serve, test) })
}

// With a Unix socket too, all comes before the end. It knows no reset.
func TestBytesBeforeAResetReachAUnixSocket(t *testing.T) {
	want := random(256 << 10) // more than the server's socket takes, and no more than all buffers do
	begin, got := make(chan struct{}), make(chan upload, 1)
	s := newTestProxy(t, Options{}, startServer(t, filepath.Join(t.TempDir(), "server"), slowly(begin, got)))
	c := s.dial()
	c.SetWriteBuffer(2 << 20)
	go func() {
		defer close(begin)
		c.Write(want)
		awaitDelivered(t, c)
		resetter(t, c)
		c.Close()
	}()
	eventually(t, "some is on its way", func() bool { return s.Servers("")[0].Sent > 0 })
	if h := <-got; !bytes.Equal(h.data, want) {
		t.Errorf("%d bytes came, then %v; want all %d", len(h.data), h.err, len(want))
	}
}

// Nor is it lost what a client said who has gone before the server answered the connect.
func TestBytesBeforeAResetWaitForTheServer(t *testing.T) {
	path, fd := crowded(t)
	s := newTestProxy(t, Options{}, path)
	c := s.dial()
	io.WriteString(c, "last words")
	awaitDelivered(t, c)
	eventually(t, "waits for the server", func() bool { return len(s.Connections("")) == 1 })
	resetter(t, c)
	c.Close()
	s.everyLoopTurns()
	for _, want := range []string{"", "last words"} { // who filled the backlog, then our client
		n, _, err := unix.Accept(fd)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(n)
		b := make([]byte, 20)
		if want == "" {
			continue
		}
		if k, err := unix.Read(n, b); err != nil || string(b[:k]) != want {
			t.Errorf("read %q, %v; want %q", b[:k], err, want)
		}
	}
}

// soleConn waits until the one connection is listed.
func (s *testProxy) soleConn() ConnStats {
	s.t.Helper()
	var conns []ConnStats
	eventually(s.t, "one connection is listed", func() bool {
		conns = s.Connections("")
		return len(conns) == 1
	})
	return conns[0]
}

// everyLoopTurns returns when the loops have seen what there was to see.
func (s *testProxy) everyLoopTurns() {
	for range 2 {
		callLoops(s.engine, func(*loop) struct{} { return struct{}{} })
	}
}

// Whoever waits for the proxy to be empty does not wait for long after a cut.
func TestNothingIsLeftAfterACut(t *testing.T) {
	onRoads(t, allRoads, echo, func(t *testing.T, r road) {
		c := r.dial()
		exchange(t, c, "hello")
		r.CloseConnection("", r.soleConn().Slot)
		r.Drain(context.Background())
		r.spotless()
	})
}

// Its connection is between two requests, so it ends cleanly once the response is delivered.
func TestStopDoesNotWaitForAClientThatLeavesAResponseUnread(t *testing.T) {
	s := newReusingWeb(t, strings.Repeat("x", 60_000))
	c := s.dial()
	eventually(t, "a whole response waits in pen", func() bool {
		stuck, _ := matchingConns(s.engine, s.frontend(""), func(c *ConnStats) bool { return c.PendingDown > 0 }, 1)
		if len(stuck) == 0 {
			io.WriteString(c, requestFor("x/"))
		}
		return len(stuck) > 0
	})
	stopped := make(chan error)
	go func() { stopped <- s.stop() }()
	select {
	case <-stopped:
	case <-time.After(hangs):
		c.Close()
		t.Errorf("Run has returned only after the client left: %v", <-stopped)
	}
}
