package proxy

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pen/proxy/internal/certs"
	"pen/proxy/internal/certs/certtest"
	"pen/proxy/internal/sock"
	"pen/state"
	"pen/test/lib/tier"
)

// impatient shortens the time for a client's handshake. Call it before the start.
func (s *testProxy) impatient() *testProxy {
	s.engine.handshakeTime = 3 * time.Second
	return s
}

// inLoops runs f in every loop, once they have started.
func (s *testProxy) inLoops(f func(*loop)) {
	s.t.Helper()
	eventually(s.t, "the loops run", func() bool { return len(s.engine.runningLoops()) > 0 })
	s.engine.onAllLoops(f)
}

// withoutCPU gives all the time for handshakes to a step that always goes first, until release is called.
func (s *testProxy) withoutCPU() (release func()) {
	var released atomic.Bool
	s.inLoops(func(l *loop) {
		q, h := &l.handshakeQueue, new(handshake)
		h.step.handshake = h
		h.resume = func() (pause, bool) {
			if !released.Load() {
				time.Sleep(5 * time.Millisecond)
				q.ahead = 0
				q.add(&h.step, true, l.now)
				q.begun.MoveToFront(h.step.element)
			}
			return forCall, true
		}
		q.add(&h.step, true, l.now)
	})
	release = func() { released.Store(true) }
	s.t.Cleanup(release)
	return release
}

// awaitQueuedHandshakes waits until want handshakes of connections are queued.
func (s *testProxy) awaitQueuedHandshakes(want int) {
	s.t.Helper()
	eventually(s.t, "handshakes wait for their turn", func() bool {
		var queued atomic.Int64
		s.engine.onAllLoops(func(l *loop) {
			for _, h := range l.handshakes {
				if h.step.in != nil {
					queued.Add(1)
				}
			}
		})
		return queued.Load() == int64(want)
	})
}

func TestNewTLSClientsGetIntoALoopThatNeverRests(t *testing.T) {
	s := newSafe(t, Options{Loops: 1}, startServer(t, loopback, echo))
	var work func(*loop)
	work = func(l *loop) {
		if t.Context().Err() == nil {
			time.Sleep(5 * time.Millisecond)
			l.post(work)
		}
	}
	s.inLoops(work)
	for range 3 {
		exchange(t, s.connect(s.client()), "hello")
	}
}

func TestConnectedClientsDoNotWaitForQueuedHandshakes(t *testing.T) {
	s := newSafe(t, Options{Loops: 1}, startServer(t, loopback, echo))
	connected := s.connect(s.client())
	exchange(t, connected, "first") // the client's handshake ends before pen has computed its last step
	s.withoutCPU()
	go tls.Client(s.dial(), s.client()).Handshake()
	s.awaitQueuedHandshakes(1)
	exchange(t, connected, "hello")
}

// The call stands for a disk that has stalled.
func TestABlockedHandshakeHoldsUpNobodyAndEndsWithItsClient(t *testing.T) {
	s := newSafe(t, Options{Loops: 1}, startServer(t, loopback, echo))
	blocked, canceled := make(chan struct{}), make(chan struct{})
	s.inLoops(func(*loop) {
		config := s.frontend("").tls.Load().Config
		choose := config.GetConfigForClient
		config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			config.GetConfigForClient = choose
			if hello.Conn.(certs.Suspender).Aside(func(ctx context.Context) {
				close(blocked)
				<-ctx.Done()
				close(canceled)
			}) {
				t.Error("the handshake goes on, although its client has left")
			}
			return nil, net.ErrClosed
		}
	})
	bare := s.dial()
	go tls.Client(bare, s.client()).Handshake()
	<-blocked
	exchange(t, s.connect(s.client()), "beside it")
	bare.CloseWrite()
	<-canceled
	exchange(t, s.connect(s.client()), "after it")
}

func TestTLSClientsAreNotChargedForWaitingForPen(t *testing.T) {
	tier.NotQuick(t, "waits out a timeout")
	if !inOwnProcess(t) {
		return
	}
	const crowd = 8 // twice as many as may be slow
	s := newUnstartedProxy(t, Options{}, crowd, startServer(t, loopback, echo)).impatient().startSafe()
	release := s.withoutCPU()
	results := make(chan error, crowd)
	for range crowd {
		c := tls.Client(s.dial(), s.client())
		go func() { results <- c.Handshake() }()
	}
	s.awaitQueuedHandshakes(crowd)
	time.Sleep(s.engine.handshakeTime + 4*tickLength)
	release()
	for range crowd {
		if err := <-results; err != nil {
			t.Errorf("a client that waited for pen: %v", err)
		}
	}
}

func TestTLSServerIsNotBlamedForWaitingForPen(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}
	root := certtest.NewAuthority(t, "root", nil)
	s := newTestProxy(t, Options{}, tlsBackend(t, root.Issue("inner.test"), echoTLS))
	s.verify("", root)
	s.set(state.OptTimeout, state.Int(2))
	release := s.withoutCPU()
	c := s.dial()
	s.awaitQueuedHandshakes(1)
	time.Sleep(2*time.Second + 4*tickLength)
	release()
	exchange(t, c, "hello")
}

func TestTLSClientIsNotChargedForALoopThatIsLate(t *testing.T) {
	tier.NotQuick(t, "waits out a timeout")
	s := newUnstartedProxy(t, Options{Loops: 1}, 0, startServer(t, loopback, echo)).impatient().startSafe()
	bare := s.dial()
	eventually(t, "pen waits for the handshake", func() bool { return s.Stats("").Handshakes == 1 })
	stopped := make(chan struct{})
	s.engine.runningLoops()[0].post(func(*loop) {
		close(stopped)
		time.Sleep(s.engine.handshakeTime + tickLength)
	})
	<-stopped
	exchange(t, tls.Client(lateTail{bare}, s.client()), "hello")
}

func TestNoHandshakeIsComputedForAClientThatHasLeft(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, echo))
	release := s.withoutCPU()
	bare := s.dial()
	ended := make(chan error)
	go func() { ended <- tls.Client(bare, s.client()).Handshake() }()
	s.awaitQueuedHandshakes(1)
	bare.CloseWrite()
	if err := <-ended; !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want EOF before any turn", err)
	}
	s.awaitQueuedHandshakes(0)
	release()
	exchange(t, s.connect(s.client()), "the next one")
}

// heldWrites sends the first write, and collects the others.
type heldWrites struct {
	net.Conn
	begun bool
	held  []byte
}

func (c *heldWrites) Write(b []byte) (int, error) {
	if c.begun {
		c.held = append(c.held, b...)
		return len(b), nil
	}
	c.begun = true
	return c.Conn.Write(b)
}

func TestDataWithTheLastHandshakeMessageNeedsNoFurtherEvent(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, echo))
	for _, size := range []int{5, 3 * maxRecord} {
		below, want := &heldWrites{Conn: s.dial()}, random(size)
		c := tls.Client(below, s.client())
		c.Write(want)
		below.Conn.Write(below.held)
		got := make([]byte, size)
		if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%d bytes came back changed, or not at all: %v", size, err)
		}
	}
}

// dripping writes byte by byte.
type dripping struct{ net.Conn }

func (c dripping) Write(b []byte) (int, error) {
	for i := range b {
		if _, err := c.Conn.Write(b[i : i+1]); err != nil {
			return i, err
		}
	}
	return len(b), nil
}

func TestTLSRecordsComeInPieces(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, echo))
	c, want := tls.Client(dripping{s.dial()}, s.client()), random(20<<10)
	c.Write(want)
	c.CloseWrite()
	if got := all(t, c); got != string(want) {
		t.Errorf("got %d bytes, want the %d that were sent", len(got), len(want))
	}
}

// lateTail sends the last two bytes of each write later.
type lateTail struct{ net.Conn }

func (c lateTail) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b[:len(b)-2])
	if err != nil {
		return n, err
	}
	time.Sleep(3 * tickLength)
	m, err := c.Conn.Write(b[n:])
	return n + m, err
}

// The rest of a record that came behind a whole one must not be taken for the head of another.
func TestHandshakeFlightsEndInAShortSegment(t *testing.T) {
	cert := certtest.NewAuthority(t, "self", nil).Pair()
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		s := newSafe(t, Options{}, startServer(t, loopback, func(c duplex) {
			echoTLS(tls.Server(lateTail{c}, &tls.Config{Certificates: []tls.Certificate{cert}, MaxVersion: version}))
		}))
		s.set(state.OptServerTLS, state.Int(int(state.ServerTLSInsecure)))
		cfg := s.client()
		cfg.MaxVersion = version
		exchange(t, tls.Client(lateTail{s.dial()}, cfg), "hello")
	}
}

// A socket reports a reset only once. If close_notify takes that report, a later read gets EOF.
func TestResetThatAWriteHasSeenIsNoCleanEnd(t *testing.T) {
	at := startServer(t, loopback, func(c duplex) {
		io.ReadFull(c, make([]byte, 1))
		io.WriteString(c, "a part")
		resetConn(c)
	})
	poller, err := sock.NewPoller(sock.Token{})
	if err != nil {
		t.Fatal(err)
	}
	defer poller.Close()
	fd, _, _ := (&sock.Dial{To: netip.MustParseAddrPort(at)}).Connect()
	defer sock.Close(fd)
	poller.Add(fd, sock.Changes, sock.Token{})
	transport := &tlsTransport{fd: fd, untilEAGAIN: true}
	for _, event := range []sock.Events{sock.Writable, sock.Failed} {
		eventually(t, "the socket is ready", func() bool {
			var got [1]sock.Event
			n, _ := poller.Wait(got[:], 0)
			return n > 0 && got[0].Events()&event != 0
		})
		io.WriteString(transport, "x")
		transport.flush()
	}
	if got, err := io.ReadAll(transport); string(got) != "a part" || err == nil {
		t.Errorf("got %q and %v, want what was sent and an error", got, err)
	}
}

// afterLine is a connection of which a line has been read.
type afterLine struct {
	net.Conn
	in *bufio.Reader
}

func (c afterLine) Read(b []byte) (int, error) { return c.in.Read(b) }

func TestEachTLSServerGetsTheProxyHeaderBeforeItsHandshake(t *testing.T) {
	root, stranger := certtest.NewAuthority(t, "root", nil), certtest.NewAuthority(t, "stranger", nil)
	for _, heads := range []bool{false, true} {
		seen := make(chan string, 10)
		server := func(cert *certtest.Cert) string {
			return startServer(t, loopback, func(c duplex) {
				in := bufio.NewReader(c)
				header, err := in.ReadString('\n')
				if err != nil {
					return // the proxy has stopped during a probe
				}
				first, _ := bufio.NewReader(tls.Server(afterLine{c, in}, &tls.Config{Certificates: []tls.Certificate{cert.Pair()}})).ReadString('\n')
				seen <- strings.Join(strings.Fields(header)[:3], " ") + ", " + first
			})
		}
		s := newTestProxy(t, Options{}, server(root.Issue("inner.test")), server(stranger.Issue("inner.test")))
		s.verify("", root)
		s.set(state.OptProxyOut, state.Int(int(state.ProxyV1)))
		s.set(state.OptHTTP, state.Bool(heads))
		io.WriteString(s.dial(), requestFor("x/"))
		got := map[string]bool{}
		eventually(t, "two kinds of connection are seen", func() bool { // a probe looks like the refused one
			if len(seen) > 0 {
				got[<-seen] = true
			}
			return len(got) == 2
		})
		if !got["PROXY TCP4 127.0.0.1, "] || !got["PROXY TCP4 127.0.0.1, GET / HTTP/1.1\r\n"] || s.Servers("")[1].Failures == 0 {
			t.Errorf("http %v: the servers have seen %v; want a header each, and the request at the trusted one", heads, got)
		}
	}
}

func TestTLSServerGetsCloseNotifyOnlyAfterAWholeStream(t *testing.T) {
	root := certtest.NewAuthority(t, "root", nil)
	ended := make(chan error, 1)
	s := newTestProxy(t, Options{}, startServer(t, loopback, func(c duplex) {
		secure := tls.Server(onlyNotices{c}, &tls.Config{Certificates: []tls.Certificate{root.Issue("inner.test").Pair()}})
		_, err := io.Copy(secure, secure)
		ended <- err
	}))
	s.verify("", root)
	whole := s.dial()
	exchange(t, whole, "all of it")
	whole.CloseWrite()
	if err := <-ended; err != nil {
		t.Errorf("after the client's EOF the server got %v, want close_notify", err)
	}
	part := s.dial()
	exchange(t, part, "a part")
	resetConn(part)
	if err := <-ended; err == nil {
		t.Error("after the client's reset the server got close_notify")
	}
}

// A client that has uploaded in bulk to a plain server was being spliced.
func TestNothingIsSplicedToATLSServer(t *testing.T) {
	root := certtest.NewAuthority(t, "root", nil)
	s := newWeb(t, Options{}, startServer(t, loopback, func(c duplex) { answerUploads(c) }))
	s.route("*/safe", "safe", tlsBackend(t, root.Issue("inner.test"), func(c *tls.Conn) { answerUploads(c) }))
	s.verify("safe", root)
	c := s.dial()
	in, body := bufio.NewReader(c), strings.Repeat("x", 4<<20)
	for _, path := range []string{"/", "/safe"} {
		if got := ask(t, c, in, "POST "+path+" HTTP/1.1\r\nHost: x\r\nContent-Length: 4194304\r\n\r\n"+body); got != "4194304" {
			t.Errorf("%s: the server has read %q bytes, want all", path, got)
		}
	}
}

// answerUploads answers each request with the size of its body.
func answerUploads(c net.Conn) {
	for in := bufio.NewReader(c); ; {
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		n, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%d", len(fmt.Sprint(n)), n)
	}
}

func TestPoolDoesNotMixPlainAndTLSConnections(t *testing.T) {
	cfg := &tls.Config{Certificates: []tls.Certificate{certtest.NewAuthority(t, "self", nil).Pair()}}
	s := newWeb(t, Options{}, startServer(t, loopback, func(c duplex) {
		first := bufio.NewReader(c)
		start, _ := first.Peek(2)
		conn, how := net.Conn(afterLine{c, first}), "raw"
		if isHandshakeRecord(start) {
			conn, how = tls.Server(conn, cfg), "tls"
		}
		for in := bufio.NewReader(conn); ; {
			if _, err := http.ReadRequest(in); err != nil {
				return
			}
			io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n"+how)
		}
	}))
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.set(state.OptHTTPReuse, state.Bool(true))
	c := s.dial()
	in := bufio.NewReader(c)
	for _, want := range []string{"raw", "tls", "raw"} {
		mode := state.ServerTLSOff
		if want == "tls" {
			mode = state.ServerTLSInsecure
		}
		s.set(state.OptServerTLS, state.Int(int(mode)))
		if got := ask(t, c, in, requestFor("x/")); got != want {
			t.Errorf("the request went %q, want %q", got, want)
		}
	}
}

func FuzzHandshakeRecords(f *testing.F) {
	f.Add([]byte{22, 3, 1, 0, 2, 1, 0, 23, 3, 3, 0, 1, 0})
	f.Add([]byte("GET / HTTP/1.1\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if awaitsRecord(b) && len(b) >= maxRecord {
			t.Errorf("waits with %d bytes, more than are ever read", len(b))
		}
		if at := lastRecord(b); at > 0 && at+recordHead > len(b) {
			t.Errorf("the last record begins at %d of %d", at, len(b))
		}
	})
}

// TestSlowClientsHaveAMinute reads the timers, instead of waiting for them.
func TestSlowClientsHaveAMinute(t *testing.T) {
	s := newSafe(t, Options{Loops: 1}, startServer(t, loopback, mirror))
	speakHTTP(s.testProxy)
	s.text(state.OptTLSCAFile, certtest.WriteFile(t, t.TempDir(), "ca.pem", s.root.PEM()))
	s.set(state.OptTLSClient, state.Int(int(state.ClientCertificateRequired)))
	cfg := s.client()
	cfg.Certificates = []tls.Certificate{s.root.Issue("ann").Pair()}
	s.dial()       // its hello is lost
	s.connect(cfg) // it has connected ahead
	typist := s.client()
	typist.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		eventually(t, "three clients with most of a minute left", func() bool {
			return s.engine.forEachConn(s.frontend(""), func(c *loopConn, r *iterResult) {
				if c.loop.deadline(c.conn) > c.loop.tick+ticks(30*time.Second) {
					r.all++
				}
			})[0].all == 3
		})
		return &cfg.Certificates[0], nil
	}
	s.connect(typist)
}
