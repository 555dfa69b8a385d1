package proxy

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/sys/unix"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// call makes a gRPC call without messages, and returns its response.
func (c *frameClient) call() string {
	c.t.Helper()
	id, _ := c.request("POST", "/", true, "content-type", "application/grpc")
	return c.response(id)
}

const status200 = 0x88 // as a header block

// answerCalls speaks HTTP/2, and answers each request with status 200 for as long as goesOn says.
func answerCalls(c duplex, goesOn func() bool) {
	preface := make([]byte, len(http2.ClientPreface))
	if io.ReadFull(c, preface); string(preface) != http2.ClientPreface {
		return
	}
	frames := http2.NewFramer(c, c)
	frames.WriteSettings()
	for f, err := frames.ReadFrame(); err == nil; f, err = frames.ReadFrame() {
		if f.Header().Type != http2.FrameHeaders {
			continue
		}
		if !goesOn() {
			return
		}
		frames.WriteHeaders(http2.HeadersFrameParam{StreamID: f.Header().StreamID, BlockFragment: []byte{status200}, EndStream: true, EndHeaders: true})
	}
}

func TestGRPCServerGetsTheProxyHeaderFirst(t *testing.T) {
	s := newFrameWeb(t, startServer(t, loopback, func(c duplex) {
		if line, _ := bufio.NewReader(oneByOne{c}).ReadString('\n'); strings.HasPrefix(line, "PROXY TCP4 127.0.0.1 ") {
			answerCalls(c, func() bool { return true })
		}
	}))
	s.set(state.OptProxyOut, state.Int(int(state.ProxyV1)))
	c := s.frameClient(t)
	for range 2 {
		if got := c.call(); got != "200 " {
			t.Errorf("got %q, want 200", got)
		}
	}
}

// A client would repeat a call that is refused, although the server has run it.
func TestGRPCCallThatKillsItsServerIsNotRefused(t *testing.T) {
	var calls atomic.Int32
	s := newFrameWeb(t, startServer(t, loopback, func(c duplex) {
		answerCalls(c, func() bool { return calls.Add(1) == 1 })
	}))
	c := s.frameClient(t)
	c.call()
	eventually(t, "an idle server connection", func() bool { return s.Stats("").HTTP.IdleConns == 1 })
	if got := c.call(); !strings.HasPrefix(got, "502 ") || calls.Load() != 2 {
		t.Errorf("got %q after %d calls, want 502 after 2", got, calls.Load())
	}
}

func TestGRPCCallToAServerWithoutHTTP2(t *testing.T) {
	s := newFrameWeb(t, startServer(t, loopback, func(c duplex) {
		io.WriteString(c, "HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n")
		io.Copy(io.Discard, c)
	}))
	if got := s.frameClient(t).call(); !strings.HasPrefix(got, "502 ") {
		t.Errorf("got %q, want 502", got)
	}
}

func TestHTTP2ResponseOfAServerThatClosesWaitsForASlowClient(t *testing.T) {
	blocked, answered := make(chan struct{}), make(chan struct{})
	s := newFrameWeb(t, startServer(t, loopback, func(c duplex) {
		r, err := http.ReadRequest(bufio.NewReader(c))
		if err != nil {
			return
		}
		if r.URL.Path == "/endless" {
			io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
			for block := make([]byte, 64<<10); err == nil; _, err = c.Write(block) {
				c.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
			}
			close(blocked)
			io.Copy(io.Discard, c)
			return
		}
		raw, _ := c.SyscallConn()
		raw.Control(func(fd uintptr) { unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 1) }) // the FIN comes with the data
		io.WriteString(c, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 3\r\n\r\nown")
		c.Close()
		close(answered)
	}))
	c := s.frameClient(t)
	c.request("GET", "/endless", true)
	<-blocked
	id, _ := c.request("GET", "/", true)
	<-answered
	s.Connections("") // lets the loops take a turn
	if got := c.response(id); got != "200 own" {
		t.Errorf("got %q, want 200 own", got)
	}
}

func TestConnectionWithAProxyHeaderIsNotSharedAfterNoProxyOut(t *testing.T) {
	arrived, answer := make(chan struct{}), make(chan struct{})
	hold := sync.OnceFunc(func() { close(arrived); <-answer })
	s := newFrameWeb(t, startServer(t, loopback, func(c duplex) {
		in := bufio.NewReader(c)
		begin, _ := in.Peek(len("PROXY"))
		hasHeader := bytes.Equal(begin, []byte("PROXY"))
		if hasHeader {
			in.ReadString('\n')
		}
		for _, err := http.ReadRequest(in); err == nil; _, err = http.ReadRequest(in) {
			hold()
			fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n%5t", hasHeader)
		}
	}))
	s.set(state.OptHTTPReuse, state.Bool(true))
	s.set(state.OptProxyOut, state.Int(int(state.ProxyV1)))
	first, second := s.frameClient(t), s.frameClient(t)
	id, _ := first.request("GET", "/", true)
	<-arrived
	s.set(state.OptProxyOut, state.Int(0))
	close(answer)
	first.response(id)
	eventually(t, "the connection is given up", func() bool { return s.Servers("")[0].Conns == 0 })
	id, _ = second.request("GET", "/", true)
	if got := second.response(id); got != "200 false" {
		t.Errorf("has a PROXY header: got %q, want 200 false", got)
	}
}

// The client would be in the routed service by then, and no longer subject to the routes.
func TestHTTP2CannotBeginAfterAnHTTP1Request(t *testing.T) {
	s := newFrameWeb(t)
	s.route("*/api", "api", site(t, "api"))
	s.apply(state.Set{Service: "api", Option: state.OptHTTPReuse, Value: state.Bool(true)})
	c := s.dial()
	in := bufio.NewReader(c)
	ask(t, c, in, requestFor("x/api"))
	io.WriteString(c, http2.ClientPreface)
	if got, _ := in.Peek(len("HTTP/1.1 505")); string(got) != "HTTP/1.1 505" {
		t.Errorf("got %q, want status 505", got)
	}
}

func TestHTTP2ClientIsServedAfterTLSWasTurnedOn(t *testing.T) {
	root := certtest.NewAuthority(t, "root", nil)
	s := newFrameWeb(t, site(t, "own"))
	c := s.frameClient(t)
	id, _ := c.request("GET", "/", true)
	c.response(id)
	s.route("*/safe", "safe", tlsBackend(t, root.Issue("inner.test"), answerOK))
	s.verify("safe", root)
	id, _ = c.request("GET", "/safe", true)
	if got := c.response(id); got != "200 ok" {
		t.Errorf("got %q, want the response of the TLS server", got)
	}
}

// The end of a response is in the socket long before a slow client has it.
func TestHTTP2SlowClientGetsAllOfItsLastResponse(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the lingering close")
	}
	body := strings.Repeat("x", 512<<10)
	s := newFrameWeb(t, webServer(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, body) })...)
	c := s.frameClient(t)
	id, _ := c.request("GET", "/", true)
	eventually(t, "a server", func() bool { return s.Servers("")[0].Conns == 1 })
	var draining sync.WaitGroup
	defer draining.Wait()
	defer c.conn.Close()
	draining.Go(func() { s.Drain(t.Context()) })
	eventually(t, "draining", func() bool { return s.engine.draining.Err() != nil })
	s.Connections("") // lets the loops take a turn
	c.WritePing(true, [8]byte([]byte("shutdown")))
	time.Sleep(lastResponseTimeout + 1500*time.Millisecond)
	c.WriteWindowUpdate(0, 1)
	if got := c.response(id); got != "200 "+body {
		t.Errorf("got %d bytes, want %d", len(got), len("200 "+body))
	}
}
