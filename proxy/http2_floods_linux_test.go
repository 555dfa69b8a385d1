package proxy

import (
	"bytes"
	"errors"
	"io"
	"math"
	"net/http"
	"os"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"pen/state"
)

// frameClient is an HTTP/2 client without TLS that sends whatever frames it is told to.
type frameClient struct {
	*http2.Framer
	t      *testing.T
	conn   duplex
	nextID uint32
}

// newFrameWeb starts a service with `http`.
func newFrameWeb(t *testing.T, servers ...string) *testProxy {
	s := newUnstartedProxy(t, Options{}, 0, servers...)
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.set(state.OptHTTP, state.Bool(true))
	s.start()
	return s
}

// frameClient connects a client whose flow control windows are wide open.
func (s *testProxy) frameClient(t *testing.T) *frameClient {
	conn := s.dial()
	c := &frameClient{Framer: http2.NewFramer(conn, conn), t: t, conn: conn, nextID: 1}
	c.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	io.WriteString(conn, http2.ClientPreface)
	c.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
	c.WriteWindowUpdate(0, 1<<30)
	return c
}

// request opens a stream without a body. Unless the head is complete, CONTINUATION must follow.
func (c *frameClient) request(method, path string, complete bool, more ...string) (id uint32, _ error) {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	fields := append([]string{":method", method, ":scheme", "http", ":authority", "localhost", ":path", path}, more...)
	for i := 0; i < len(fields); i += 2 {
		encoder.WriteField(hpack.HeaderField{Name: fields[i], Value: fields[i+1], Sensitive: true})
	}
	id, c.nextID = c.nextID, c.nextID+2
	return id, c.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: block.Bytes(), EndStream: true, EndHeaders: complete})
}

func (c *frameClient) next() http2.Frame {
	c.t.Helper()
	f, err := c.ReadFrame()
	if err != nil {
		c.t.Fatalf("no further frame: %v", err)
	}
	return f
}

// response returns the status and the body of a stream, or the code of its reset. It skips the frames
// of other streams.
func (c *frameClient) response(id uint32) string {
	c.t.Helper()
	var got strings.Builder
	for ended := false; !ended; {
		f := c.next()
		if f.Header().StreamID != id {
			continue
		}
		switch f := f.(type) {
		case *http2.RSTStreamFrame:
			return f.ErrCode.String()
		case *http2.MetaHeadersFrame:
			got.WriteString(f.PseudoValue("status") + " ")
			ended = f.StreamEnded()
		case *http2.DataFrame:
			got.Write(f.Data())
			ended = f.StreamEnded()
		}
	}
	return got.String()
}

// goAway skips to the next GOAWAY, and returns its code.
func (c *frameClient) goAway() http2.ErrCode {
	c.t.Helper()
	for {
		if f, ok := c.next().(*http2.GoAwayFrame); ok {
			return f.ErrCode
		}
	}
}

// endless answers /endless with a body that never ends, and all else with "own".
func endless(w http.ResponseWriter, r *http.Request) {
	io.WriteString(w, "own")
	for block := make([]byte, 16<<10); r.URL.Path == "/endless"; {
		if _, err := w.Write(block); err != nil {
			return
		}
	}
}

// liveHeap returns the smallest of several readings: a collection keeps what sync.Pools held before
// it, and all that was allocated while it ran.
func liveHeap() int {
	least := math.MaxInt
	for range 4 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		least = min(least, int(m.HeapAlloc))
	}
	return least
}

// The server holds the cancelled requests and the first one. The last needs the loop's timer to start.
func TestHTTP2CancelledRequestsEndNoOther(t *testing.T) {
	finish := make(chan struct{})
	s := newFrameWeb(t, webServer(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/first":
			<-finish
		case r.Header.Get("X-Hold") != "":
			<-r.Context().Done()
		}
		io.WriteString(w, "own")
	})...)
	c := s.frameClient(t)
	first, _ := c.request("GET", "/first", true)
	for range 12 {
		from := c.nextID
		for range 100 {
			c.request("GET", "/", true, "x-hold", "1")
		}
		id, _ := c.request("CONNECT", "/", true) // its response shows that pen has read the others
		c.response(id)
		for ; from < id; from += 2 {
			c.WriteRSTStream(from, http2.ErrCodeCancel)
		}
	}
	last, _ := c.request("GET", "/", true)
	got := c.response(last)
	close(finish)
	if got += ", " + c.response(first); got != "200 own, 200 own" || s.Stats("").Refused["http2_resets"] != 0 {
		t.Errorf("got %q and %v, want 200 own twice", got, s.Refusals(""))
	}
}

// The connection's idle_timeout is due with the first request's own, and long before the second's.
func TestHTTP2IdleTimeoutLeavesRequestsTheirOwn(t *testing.T) {
	servers := webServer(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	s := newFrameWeb(t, servers...)
	s.route("*/patient", "patient", servers...)
	s.set(state.OptIdle, state.Int(1))
	s.set(state.OptResponseTimeout, state.Int(1000))
	s.apply(state.Set{Service: "patient", Option: state.OptResponseTimeout, Value: state.Int(2700)})
	c := s.frameClient(t)
	first, _ := c.request("GET", "/", true)
	second, _ := c.request("GET", "/patient", true)
	for _, id := range []uint32{first, second} {
		if got := c.response(id); !strings.HasPrefix(got, "504 ") {
			t.Errorf("stream %d got %q, want 504", id, got)
		}
	}
	if code := c.goAway(); code != http2.ErrCodeNo {
		t.Errorf("GOAWAY with %v, want NO_ERROR", code)
	}
}

func TestHTTP2Floods(t *testing.T) {
	const (
		frames  = 20_000   // far beyond every bound
		maxHeap = 28 << 20 // as documented for a client
	)
	ping := func(c *frameClient) error { return c.WritePing(false, [8]byte{}) }
	floods := []struct {
		name, reason string
		begin        func(*testProxy, *frameClient) // may be nil
		frame        func(*frameClient) error
		neverReads   bool
	}{
		{name: "rapid reset", reason: "http2_resets", frame: func(c *frameClient) error {
			id, err := c.request("PUT", "/", true, "x-hold", "1")
			return errors.Join(err, c.WriteRSTStream(id, http2.ErrCodeCancel))
		}},
		{
			name: "CONTINUATION", reason: "http2_continuation",
			begin: func(_ *testProxy, c *frameClient) { c.request("GET", "/", false) },
			frame: func(c *frameClient) error { return c.WriteContinuation(1, false, []byte("\x00\x01a\x01b")) },
		},
		{name: "PING", reason: "http2_control_rate", frame: ping},
		{name: "never reads", reason: "http2_control_rate", frame: ping, neverReads: true, begin: func(s *testProxy, c *frameClient) {
			needNativeSockets(s.t) // others have buffers of their own
			for range 128 {
				c.request("GET", "/endless", true)
			}
			eventually(s.t, "all requests forwarded", func() bool { return s.Servers("")[0].Conns == 128 })
		}},
	}
	for _, flood := range floods {
		t.Run(flood.name, func(t *testing.T) {
			s := newFrameWeb(t, webServer(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("X-Hold") != "" {
					<-r.Context().Done()
				}
				endless(w, r)
			})...)
			s.set(state.OptHTTPReuse, state.Bool(true))
			other, c, before := s.frameClient(t), s.frameClient(t), liveHeap()
			othersAreSpared := func() {
				t.Helper()
				id, _ := other.request("GET", "/", true)
				if got := other.response(id); got != "200 own" {
					t.Errorf("another client got %q, want 200 own", got)
				}
				if grown := liveHeap() - before; grown > maxHeap {
					t.Errorf("the heap has grown by %d bytes, want at most %d", grown, maxHeap)
				}
			}
			othersAreSpared()
			if flood.begin != nil {
				flood.begin(s, c)
				othersAreSpared()
			}
			var err error
			for n := 0; err == nil && (n < frames || flood.neverReads); n++ {
				err = flood.frame(c)
			}
			if errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatal("the client is still connected")
			}
			if !flood.neverReads {
				if code := c.goAway(); code != http2.ErrCodeEnhanceYourCalm {
					t.Errorf("GOAWAY with %v, want ENHANCE_YOUR_CALM", code)
				}
			}
			othersAreSpared()
			if n := s.Stats("").Refused[flood.reason]; n != 1 {
				t.Errorf("%d refused as %s, want 1: %v", n, flood.reason, s.Refusals(""))
			}
			c.conn.Close()
			other.conn.Close()
			s.set(state.OptHTTPReuse, state.Bool(false)) // empties the pool
			eventually(t, "all given back", func() bool { return s.engine.conns.Load() == 0 && s.engine.filesInUse() == 0 })
			s.spotless()
		})
	}
}
