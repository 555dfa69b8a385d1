package proxy

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"

	"pen/proxy/internal/sock"
	"pen/state"
)

// clog writes to c until data waits in the proxy, and returns what it has written.
func (s *testProxy) clog(c duplex, from int) []byte {
	var sent bytes.Buffer
	eventually(s.t, "data waits in the proxy", func() bool {
		full := callLoops(s.engine, func(l *loop) (full bool) {
			l.conns.all(func(c *conn) { full = c.half[from].pending != nil && sock.HasInput(c.half[from].fd) })
			return full
		})
		if len(full) == 1 && full[0] {
			return true
		}
		piece := bytes.Repeat([]byte{byte(sent.Len() >> 14)}, 1<<14)
		if _, err := io.MultiWriter(c, &sent).Write(piece); err != nil {
			s.t.Fatal(err)
		}
		return false
	})
	return sent.Bytes()
}

// unacked returns how much of what was written to c its peer has not acknowledged.
func unacked(t *testing.T, c duplex) (n int) {
	raw, err := c.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	raw.Control(func(fd uintptr) { n = sock.Unacked(sock.FD(fd)) })
	return n
}

// stalledPair returns both ends of a connection through a proxy. Each reads only when the test does.
func stalledPair(t *testing.T) (s *testProxy, client, server duplex) {
	needNativeSockets(t)
	accepted, done := make(chan duplex, 1), make(chan struct{})
	s = newTestProxy(t, Options{}, startServer(t, loopback, func(c duplex) { accepted <- c; <-done }))
	t.Cleanup(func() { close(done) })
	client = s.dial()
	return s, client, <-accepted
}

func everyConn(*loopConn) bool { return true }

func TestAnEndedConnectionDeliversNothingMoreToItsServer(t *testing.T) {
	for name, end := range map[string]func(*testProxy){
		"failed server":     func(s *testProxy) { s.engine.endServerConns(s.frontend(""), everyConn, ServerDown, 0) },
		"server close":      func(s *testProxy) { s.CloseServer("", 0) },
		"connections close": func(s *testProxy) { s.CloseConnections("", func(*ConnStats) bool { return true }) },
	} {
		t.Run(name, func(t *testing.T) {
			s, client, server := stalledPair(t)
			sent := s.clog(client, clientSide)
			end(s)
			for _, c := range s.Connections("") {
				if c.UpFD >= 0 {
					t.Error("the server's socket is still open")
				}
			}
			if n, err := io.Copy(io.Discard, server); !errors.Is(err, syscall.ECONNRESET) || n >= int64(len(sent)) {
				t.Errorf("the server got %d of %d bytes and %v, want a part and a reset", n, len(sent), err)
			}
			cut(t, "the client", client)
		})
	}
}

func TestAFailedServersAnswersReachASlowClient(t *testing.T) {
	s, client, server := stalledPair(t)
	sent := s.clog(server, serverSide)
	arrived := len(sent) - unacked(t, server)
	if n := s.engine.endServerConns(s.frontend(""), everyConn, ServerDown, 0); n != 1 {
		t.Errorf("ended %d connections, want 1", n)
	}
	cut(t, "the server", server)
	got, err := io.ReadAll(client)
	if len(got) < arrived || !bytes.HasPrefix(sent, got) || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %d bytes and %v, want the %d that had arrived and a reset", len(got), err, arrived)
	}
	eventually(t, "the connection has ended", func() bool { return s.Servers("")[0].Conns == 0 })
	s.engine.onAllLoops(func(l *loop) {
		if len(l.lastAnswers) > 0 {
			t.Error("its answers are still kept")
		}
	})
}

// The client may have repeated the request elsewhere by the time that the server could get it.
func TestARequestThatHasTimedOutIsNotDeliveredLater(t *testing.T) {
	needNativeSockets(t)
	accepted, done := make(chan duplex, 1), make(chan struct{})
	s := newTestProxy(t, Options{}, startServer(t, loopback, func(c duplex) { accepted <- c; <-done }))
	t.Cleanup(func() { close(done) })
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.set(state.OptHTTP, state.Bool(true))
	s.set(state.OptResponseTimeout, state.Int(300))
	client := s.dial()
	defer client.Close()
	const size = 160 << 10 // more than the server's kernel takes, but not more than both together
	fmt.Fprintf(client, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", size, make([]byte, size))
	if line, err := bufio.NewReader(client).ReadString('\n'); !strings.Contains(line, " 504 ") {
		t.Fatalf("got %q, %v, want status 504", line, err)
	}
	if n, err := io.Copy(io.Discard, <-accepted); !errors.Is(err, syscall.ECONNRESET) || n >= size {
		t.Errorf("the server got %d of %d bytes and %v, want a part and a reset", n, size, err)
	}
}
