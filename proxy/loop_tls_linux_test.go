package proxy

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"

	"pen/test/lib/tier"
)

// onlyNotices is a connection whose own end is an error, so that TLS over it ends well only by its
// notice.
type onlyNotices struct{ net.Conn }

func (c onlyNotices) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

func TestTLSInALoopGivesASlowReaderAllAndThenNotice(t *testing.T) {
	want := "HTTP/1.0 200 OK\r\n\r\n" + string(random(16<<20))
	s := newSafeWeb(t, startServer(t, loopback, func(c duplex) {
		http.ReadRequest(bufio.NewReader(c))
		io.WriteString(c, want)
	}))
	bare := s.dial()
	bare.SetReadBuffer(128 << 10)
	c := tls.Client(onlyNotices{bare}, s.client())
	io.WriteString(c, requestFor("x/"))
	eventually(t, "records wait in the loop", func() bool {
		conns, _ := matchingConns(s.engine, s.frontend(""), func(c *ConnStats) bool { return c.PendingDown == 1 }, 1)
		return len(conns) == 1
	})
	if got := all(t, c); got != want {
		t.Errorf("got %d bytes, want the %d that were sent", len(got), len(want))
	}
	c.Close()
	s.holds("", 0)
}

func TestTLSInALoopThatEndsWithinARecordIsAReset(t *testing.T) {
	ended := make(chan error, 1)
	s := newSafeWeb(t, startServer(t, loopback, func(c duplex) {
		io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
		_, err := io.ReadAll(c)
		ended <- err
	}))
	bare := s.dial()
	c := tls.Client(bare, s.client())
	io.WriteString(c, requestFor("x/"))
	c.Read(make([]byte, 1))
	bare.Write([]byte{23, 3, 3, 0, 100, 1, 2, 3})
	bare.CloseWrite()
	if err := <-ended; err == nil {
		t.Error("the server has seen a clean end")
	}
}

func TestStandbyFindsClientsAtTheEndOfTheirHandshake(t *testing.T) {
	tier.NeedRoot(t) // for a filter on a TCP socket
	s := newSafeWeb(t, mirrors(t)...)
	for range 100 {
		c := s.connect(s.client())
		s.SetMode(Standby)
		if n := s.Stats("").Used; n != 0 {
			t.Fatalf("%d connections at a standby", n)
		}
		c.Close()
		s.engine.activate()
	}
}

func TestTLSInALoopEndsByItsNoticeAlone(t *testing.T) {
	s := newSafeWeb(t, startServer(t, loopback, func(c duplex) { io.ReadAll(c) }))
	for _, sent := range []string{"", "GET / HTTP/1.1\r\nUpgrade: unanswered\r\n\r\n"} {
		c := tls.Client(onlyNotices{s.dial()}, s.client())
		io.WriteString(c, sent)
		c.CloseWrite()
		if got := all(t, c); got != "" {
			t.Errorf("after %q: got %q, want the notice alone", sent, got)
		}
	}
}
