package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/proxy/internal/http2"
	"pen/state"
)

// newReusingWeb starts a service with http_reuse, whose server answers each request with body.
func newReusingWeb(t *testing.T, e testEngine, body string) *testProxy {
	s := e.newProxy(t, Options{}, 0, startServer(t, loopback, func(c duplex) {
		for in := bufio.NewReader(c); ; {
			if _, err := http.ReadRequest(in); err != nil {
				return
			}
			fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		}
	}))
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.set(state.OptHTTP, state.Bool(true))
	s.set(state.OptHTTPReuse, state.Bool(true))
	s.start()
	return s
}

func TestHTTPClientThatReadsNothingIsNotReadEither(t *testing.T) {
	enginesSideBySide(t, func(t *testing.T, e testEngine, _ string) {
		c := newReusingWeb(t, e, strings.Repeat("x", 60_000)).dial()
		defer c.Close()
		for range 150 { // one at a time, so that a response gets stuck while no request waits
			io.WriteString(c, requestFor("x/"))
			time.Sleep(3 * time.Millisecond)
		}
		requests := []byte(strings.Repeat(requestFor("x/"), 2000))
		const tooMuch = 48 << 20 // more than the sockets hold
		for sent := 0; sent < tooMuch; sent += len(requests) {
			c.SetWriteDeadline(time.Now().Add(500 * time.Millisecond))
			if _, err := c.Write(requests); timedOut(err) {
				return
			} else if err != nil {
				t.Fatal(err)
			}
		}
		t.Errorf("pen has taken %d bytes of requests, want it to stop reading", tooMuch)
	})
}

func TestHTTPEmptyLineAfterARequestKeepsIdleTimeout(t *testing.T) {
	enginesSideBySide(t, func(t *testing.T, e testEngine, _ string) {
		s := newReusingWeb(t, e, "ok")
		c := s.dial()
		defer c.Close()
		if got := ask(t, c, bufio.NewReader(c), requestFor("x/")+"\r\n"); got != "ok" {
			t.Fatalf("got %q, want ok", got)
		}
		s.set(state.OptIdle, state.Int(1))
		s.holds("", 0)
	})
}

// countedWrites counts the calls of Write.
type countedWrites struct {
	io.ReadWriter
	calls int
}

func (w *countedWrites) Write(b []byte) (int, error) {
	w.calls++
	return w.ReadWriter.Write(b)
}

func TestNetGRPCWriterSleepsWithoutAWindow(t *testing.T) {
	var work sync.WaitGroup
	defer work.Wait()
	c := newGRPCConn(dial(t, startServer(t, loopback, func(c duplex) { io.Copy(io.Discard, c) })), &work)
	defer c.Close()
	writes := &countedWrites{ReadWriter: c.stream}
	c.stream = writes
	c.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
	_, err := io.WriteString(c, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n\r\n"+strings.Repeat("x", 100_000))
	if !timedOut(err) || writes.calls > 50 {
		t.Errorf("got %v after %d attempts, want a timeout after a few", err, writes.calls)
	}
}

// Where there are no loops, the end of the engine's context begins the stop.
func TestNetStopLetsStreamsFinish(t *testing.T) {
	arrived, answer := make(chan struct{}), make(chan struct{})
	s := newNetTestProxy(t, webServer(t, func(_ http.ResponseWriter, r *http.Request) {
		close(arrived)
		select {
		case <-answer:
		case <-r.Context().Done():
		}
	})...)
	s.setup(state.Set{Option: state.OptHTTP, Value: state.Bool(true)})
	s.front.protocols.Store(&[]string{http2.Protocol})
	tr := &http.Transport{Protocols: new(http.Protocols)}
	tr.Protocols.SetUnencryptedHTTP2(true)
	client, err := tr.NewClientConn(t.Context(), "http", s.at.String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var stopping sync.WaitGroup
	defer stopping.Wait()
	var began time.Time
	stopping.Go(func() {
		<-arrived
		began = time.Now()
		stopping.Go(s.stop)
		for client.Available() > 0 { // until GOAWAY
			time.Sleep(time.Millisecond)
		}
		close(answer)
	})
	request, _ := http.NewRequest(http.MethodGet, "http://localhost/", nil)
	r, err := client.RoundTrip(request)
	if err == nil {
		r.Body.Close()
	} else if <-answer; time.Since(began) < exitFlushTimeout { // a slow machine may miss that time
		t.Errorf("got %v, want a response", err)
	}
}
