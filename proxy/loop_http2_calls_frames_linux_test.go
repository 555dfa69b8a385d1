package proxy

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"pen/proxy/internal/sock"
	"pen/state"
)

// frameLink is a server's end of an HTTP/2 connection, which a test reads and writes.
type frameLink struct {
	*http2.Framer
	t    *testing.T
	conn duplex
}

// newFrameLinks starts a service whose server passes its connections to the test, after their preface.
func newFrameLinks(t *testing.T, opts Options) (s *testProxy, accept func() frameLink) {
	needNativeSockets(t) // for calls to share a connection
	links, done := make(chan duplex, 100), make(chan struct{})
	s = newUnstartedProxy(t, opts, 0, startServer(t, loopback, func(c duplex) {
		if _, err := io.CopyN(io.Discard, c, int64(len(http2.ClientPreface))); err == nil {
			links <- c
			<-done
		}
	}))
	t.Cleanup(func() { close(done) })
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.set(state.OptHTTP, state.Bool(true))
	s.start()
	return s, func() frameLink {
		t.Helper()
		select {
		case c := <-links:
			c.SetReadDeadline(time.Now().Add(hangs))
			return frameLink{http2.NewFramer(c, c), t, c}
		case <-time.After(hangs):
			t.Fatal("the server has got no connection")
			return frameLink{}
		}
	}
}

// openWide announces windows that never shut.
func (l frameLink) openWide() {
	l.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
	l.WriteWindowUpdate(0, 1<<30)
}

// await skips to the next frame of that type.
func (l frameLink) await(kind http2.FrameType) http2.Frame {
	l.t.Helper()
	for {
		f, err := l.ReadFrame()
		if err != nil {
			l.t.Fatalf("got %v, want %v", err, kind)
		}
		if f.Header().Type == kind {
			return f
		}
	}
}

// rest reads to the first error, and returns how many bytes of DATA have come.
func (l frameLink) rest() (data int, _ error) {
	for {
		f, err := l.ReadFrame()
		if err != nil {
			return data, err
		}
		if f.Header().Type == http2.FrameData {
			data += int(f.Header().Length)
		}
	}
}

func (l frameLink) answer(id uint32, end bool) {
	l.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: []byte{status200}, EndStream: end, EndHeaders: true})
}

// openCall sends the head of a gRPC call whose body is to follow.
func (c *frameClient) openCall() (id uint32) {
	var block strings.Builder
	encoder := hpack.NewEncoder(&block)
	for _, f := range [][2]string{{":method", "POST"}, {":scheme", "http"}, {":authority", "a"}, {":path", "/"}, {"content-type", "application/grpc"}} {
		encoder.WriteField(hpack.HeaderField{Name: f[0], Value: f[1], Sensitive: true})
	}
	id, c.nextID = c.nextID, c.nextID+2
	c.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: []byte(block.String()), EndHeaders: true})
	return id
}

// firstCall opens stream 1, and returns its connection once the server has begun to answer.
func (c *frameClient) firstCall(accept func() frameLink) frameLink {
	c.openCall()
	link := accept()
	link.openWide()
	link.await(http2.FrameHeaders)
	link.answer(1, false)
	for c.next().Header().Type != http2.FrameHeaders {
	}
	return link
}

// twoCalls returns a client whose streams 1 and 3 are open on one connection to the server.
func twoCalls(t *testing.T, opts Options) (*testProxy, *frameClient, frameLink) {
	s, accept := newFrameLinks(t, opts)
	c := s.frameClient(t)
	link := c.firstCall(accept)
	c.openCall()
	link.await(http2.FrameHeaders)
	return s, c, link
}

// whileBuffered sends DATA on stream 3, and calls then in the loop when that frame waits for the end of
// the turn.
func whileBuffered(s *testProxy, c *frameClient, then func(l *loop, calls []*loopStream)) {
	s.engine.onAllLoops(func(l *loop) {
		c.WriteData(3, false, []byte("late"))
		for _, session := range l.sessions {
			for !session.serverConns[0].http2.holdsRequests() {
				session.conn.half[clientSide].flags |= readable
				l.serveSession(session)
			}
			then(l, slices.Clone(session.streams))
		}
	})
}

// fillKernel uploads on stream 3 until the server's kernel takes no more, and returns how much that is.
func fillKernel(s *testProxy, c *frameClient) (sent int) {
	block := make([]byte, 16<<10)
	eventually(s.t, "the server's window is shut", func() bool {
		var written int
		var pause time.Duration
		var waits bool
		s.engine.onAllLoops(func(l *loop) {
			for _, session := range l.sessions {
				written = int(session.serverConns[0].http2.sent)
				pause, waits = sock.ReaderPause(session.serverConns[0].fd)
			}
		})
		if written < sent || waits {
			return written >= sent && pause > ackTime
		}
		c.WriteData(3, false, block)
		sent += len(block)
		return false
	})
	return sent
}

func TestACutOffServerGetsNoBufferedFrame(t *testing.T) {
	for name, cut := range map[string]func(*loop, []*loopStream){
		"all calls": func(l *loop, calls []*loopStream) {
			l.cutServer(calls[0].conn, ServerDown)
			l.cutServer(calls[1].conn, ServerDown)
		},
		"the sender":   func(l *loop, calls []*loopStream) { l.cutServer(calls[1].conn, ServerDown) },
		"another call": func(l *loop, calls []*loopStream) { l.cutServer(calls[0].conn, ServerDown) },
		"dead machine": func(l *loop, calls []*loopStream) { l.leaveDeadServer(calls[1].conn, l.http.at(calls[1].conn.index)) },
	} {
		t.Run(name, func(t *testing.T) {
			s, c, link := twoCalls(t, Options{})
			whileBuffered(s, c, cut)
			if data, err := link.rest(); data > 0 || !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("the server got %d bytes and %v, want only a reset", data, err)
			}
			if got := c.response(3); !strings.HasPrefix(got, "502 ") {
				t.Errorf("got %q, want status 502", got)
			}
			eventually(t, "no call is left", func() bool { return s.Servers("")[0].Conns == 0 })
		})
	}
}

// A reset of the stream would arrive behind what the kernel has.
func TestACutOffServerGetsNoFrameFromTheKernel(t *testing.T) {
	s, c, link := twoCalls(t, Options{})
	sent := fillKernel(s, c)
	if got := s.engine.endServerConns(s.frontend(""), func(c *loopConn) bool { return c.reachesServer() }, ServerDown, 0); got != 2 {
		t.Errorf("ended %d calls, want 2", got)
	}
	if data, err := link.rest(); data >= sent || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the server got %d of %d bytes and %v, want a part and a reset", data, sent, err)
	}
}

func TestABufferedFrameWaitsForTheLease(t *testing.T) {
	for name, resumes := range map[string]bool{"the node resumes": true, "the node gives up": false} {
		t.Run(name, func(t *testing.T) {
			s, c, link := twoCalls(t, Options{Virtual: onVirtual})
			whileBuffered(s, c, func(*loop, []*loopStream) { s.RelayUntil(time.Now()) })
			link.WritePing(false, [8]byte{}) // its reply must not take the frame along
			link.conn.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
			if data, _ := link.rest(); data > 0 {
				t.Fatal("the frame was sent without a lease")
			}
			link.conn.SetReadDeadline(time.Now().Add(hangs))
			if resumes {
				s.RelayUntil(time.Now().Add(time.Hour))
				link.await(http2.FrameData)
				return
			}
			s.SetMode(Standby)
			if data, err := link.rest(); data > 0 || !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("the server got %d bytes and %v, want only a reset", data, err)
			}
		})
	}
}

func TestACallBehindAnothersBytesDoesNotBlameItsServer(t *testing.T) {
	s, c, link := twoCalls(t, Options{})
	s.set(state.OptTimeout, state.Int(1))
	fillKernel(s, c)
	c.openCall()
	time.Sleep(time.Second + 4*tickLength)
	if got := s.Servers("")[0]; got.Failures > 0 {
		t.Errorf("got %+v, want no failure", got)
	}
	link.await(http2.FrameHeaders)
}

func TestCallsWaitOnlyBrieflyForAnothersConnect(t *testing.T) {
	s, accept := newFrameLinks(t, Options{})
	c := s.frameClient(t)
	for range 3 {
		c.openCall()
	}
	for range 3 { // the server never sends its SETTINGS
		accept().await(http2.FrameHeaders)
	}
}

func TestALostConnectionRepeatsNoCall(t *testing.T) {
	s, c, link := twoCalls(t, Options{})
	link.conn.Close()
	if got := c.response(3); !strings.HasPrefix(got, "502 ") || s.Stats("").HTTP.Repeated > 0 {
		t.Errorf("got %q after %d repetitions, want status 502 after none", got, s.Stats("").HTTP.Repeated)
	}
}

func TestACallThatIsAlwaysRefusedIsRefusedToItsClient(t *testing.T) {
	s, accept := newFrameLinks(t, Options{})
	c := s.frameClient(t)
	shared := c.firstCall(accept)
	id := c.openCall()
	refuse := func(l frameLink) {
		l.WriteRSTStream(l.await(http2.FrameHeaders).Header().StreamID, http2.ErrCodeRefusedStream)
	}
	refuse(shared)
	refuse(shared)
	own := accept()
	own.openWide()
	refuse(own)
	if got := c.response(id); got != "REFUSED_STREAM" {
		t.Errorf("got %q, want REFUSED_STREAM", got)
	}
}

// echoSome serves a connection as nginx does with keepalive_requests: it sends GOAWAY at the last request
// that it takes, and ignores further ones.
func echoSome(c duplex, requests uint32, runs *atomic.Int32) {
	io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
	frames, last := http2.NewFramer(c, c), 2*requests-1
	frames.WriteSettings()
	frames.WriteWindowUpdate(0, 1<<30)
	sums := map[uint32]uint32{}
	for f, err := frames.ReadFrame(); err == nil; f, err = frames.ReadFrame() {
		id := f.Header().StreamID
		if f.Header().Type == http2.FrameHeaders && id == last {
			frames.WriteGoAway(last, http2.ErrCodeNo, nil)
		}
		data, isData := f.(*http2.DataFrame)
		if !isData || id > last {
			continue
		}
		sums[id] = crc32.Update(sums[id], crc32.IEEETable, data.Data())
		if !data.StreamEnded() {
			frames.WriteWindowUpdate(id, max(data.Length, 1))
			continue
		}
		runs.Add(1)
		frameLink{Framer: frames}.answer(id, false)
		frames.WriteData(id, true, fmt.Append(nil, sums[id]))
	}
}

func TestCallsOutliveAServersRegularGoAway(t *testing.T) {
	for _, requests := range []uint32{1, 2, 7} {
		t.Run(fmt.Sprint("after ", requests), func(t *testing.T) {
			var runs atomic.Int32
			s := newFrameWeb(t, startServer(t, loopback, func(c duplex) { echoSome(c, requests, &runs) }))
			c := s.grpcClient()
			const calls = 40
			var calling sync.WaitGroup
			for i := range calls {
				calling.Go(func() {
					body := random([]int{1, 3000, 70_000, 400_000}[i%4])
					var reader io.Reader = bytes.NewReader(body)
					if i%3 > 0 {
						reader = io.MultiReader(reader) // of unknown length
					}
					if got, want := c.result("/", reader), fmt.Sprint("200 ", crc32.ChecksumIEEE(body)); got != want {
						t.Errorf("%d bytes: got %q, want %q", len(body), got, want)
					}
				})
			}
			calling.Wait()
			if runs.Load() != calls {
				t.Errorf("the server has run %d calls, want %d", runs.Load(), calls)
			}
		})
	}
}

func TestARefusedCallIsDecidedAgain(t *testing.T) {
	s, accept := newFrameLinks(t, Options{})
	c := s.frameClient(t)
	first := c.firstCall(accept)
	id := c.openCall()
	for _, part := range []string{"one ", "two "} {
		c.WriteData(id, false, []byte(part))
		first.await(http2.FrameData)
	}
	s.set(state.OptTimeout, state.Int(9)) // any change
	first.WriteGoAway(1, http2.ErrCodeNo, nil)
	second := accept()
	second.openWide()
	c.WriteData(id, true, []byte("three"))
	var got []byte
	for ended := false; !ended; {
		f := second.await(http2.FrameData).(*http2.DataFrame)
		got, ended = append(got, f.Data()...), f.StreamEnded()
	}
	if string(got) != "one two three" {
		t.Errorf("got %q, want the whole body", got)
	}
}
