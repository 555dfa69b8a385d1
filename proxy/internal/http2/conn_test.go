package http2

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	h2 "golang.org/x/net/http2"
)

func TestInvalidFrames(t *testing.T) {
	const protocol, size, flow = "GOAWAY 3 PROTOCOL_ERROR", "GOAWAY 3 FRAME_SIZE_ERROR", "GOAWAY 3 FLOW_CONTROL_ERROR"
	for name, c := range map[string]struct {
		kind          h2.FrameType
		flags         h2.Flags
		stream        uint32
		payload, want string
	}{
		"too large":            {h2.FrameData, 0, 3, large[:maxFrameSize+1], size},
		"DATA on stream 0":     {h2.FrameData, 0, 0, "x", protocol},
		"DATA on an idle one":  {h2.FrameData, 0, 5, "x", protocol},
		"DATA on an even one":  {h2.FrameData, 0, 2, "x", protocol},
		"DATA on a closed one": {h2.FrameData, 0, 1, "x", "RST 1 STREAM_CLOSED"},
		"DATA after the end":   {h2.FrameData, 0, 3, "x", "RST 3 STREAM_CLOSED"},
		"padding":              {h2.FrameData, flagPadded, 3, "\x01", protocol},
		"even HEADERS":         {h2.FrameHeaders, flagEndHeaders, 4, "\x82", protocol},
		"old HEADERS":          {h2.FrameHeaders, flagEndHeaders, 1, "\x82", "GOAWAY 3 STREAM_CLOSED"},
		"unknown index":        {h2.FrameHeaders, flagEndHeaders, 5, "\xfe", "GOAWAY 3 COMPRESSION_ERROR"},
		"half a field":         {h2.FrameHeaders, flagEndHeaders, 5, "\x00\x05a", "GOAWAY 3 COMPRESSION_ERROR"},
		"stray CONTINUATION":   {h2.FrameContinuation, flagEndHeaders, 3, "", protocol},
		"PUSH_PROMISE":         {h2.FramePushPromise, flagEndHeaders, 3, "\x00\x00\x00\x02", protocol},
		"short PING":           {h2.FramePing, 0, 0, "x", size},
		"short SETTINGS":       {h2.FrameSettings, 0, 0, "x", size},
		"huge initial window":  {h2.FrameSettings, 0, 0, "\x00\x04\x80\x00\x00\x00", flow},
		"increment of 0":       {h2.FrameWindowUpdate, 0, 0, "\x00\x00\x00\x00", protocol},
		"window overflow":      {h2.FrameWindowUpdate, 0, 0, "\x7f\xff\xff\xff", flow},
		"and on a stream":      {h2.FrameWindowUpdate, 0, 3, "\x7f\xff\xff\xff", "RST 3 FLOW_CONTROL_ERROR"},
		"extension":            {0x10, 0, 0, "x", ""},
	} {
		t.Run(name, func(t *testing.T) {
			for _, piece := range []int{1, whole} {
				p := dial(t)
				p.piece = piece
				s := p.open(3, true, get)
				p.must(p.WriteRawFrame(c.kind, c.flags, c.stream, []byte(c.payload)))
				p.expect(c.want)
				equal(t, p.conn.Done(), strings.HasPrefix(c.want, "GOAWAY"))
				equal(t, s.Failed(), strings.Contains(c.want, " 3 "))
			}
		})
	}
}

func TestUnreadBodiesStallNoOtherStream(t *testing.T) {
	p, full := dial(t), strings.Repeat("x", defaultWindow)
	const last = 2*MaxStreams - 1
	for id := uint32(1); id < last; id += 2 {
		p.open(id, false, post)
		p.data(id, false, full)
	}
	s := p.open(last, false, post+"|content-length=99999999")
	read(s, whole)
	for range 5 {
		p.data(last, false, full)
		p.expect("")
		equal(t, read(s, whole), full)
	}
	if p.granted[0] < (MaxStreams+5)*defaultWindow || p.granted[1] != 0 {
		t.Errorf("granted %v", p.granted)
	}
	p.data(1, false, "x")
	p.expect("RST 1 FLOW_CONTROL_ERROR")
}

func TestBodyKeepsItsOrderInTheRing(t *testing.T) {
	p := dial(t)
	s := p.open(1, false, post+"|content-length=99999999")
	read(s, whole)
	var sent, got strings.Builder
	for i := range 2000 {
		text := strings.Repeat(fmt.Sprint(i), i%7)
		sent.WriteString(text)
		p.data(1, false, text)
		p.flush()
		b := make([]byte, i%19)
		n, _ := s.Read(b)
		got.Write(b[:n])
	}
	equal(t, got.String()+read(s, whole), sent.String())
}

func TestShutWindowStallsNoOtherStream(t *testing.T) {
	p := dial(t, window(2))
	a, b := p.open(1, true, get), p.open(3, true, get)
	equal(t, p.respond(a, endless+"abcdef"), len(endless)+2)
	p.respond(b, endless+"hi")
	b.CloseWrite() // needs no window
	p.expect("HEADERS 1 :status=200; DATA 1 ab; HEADERS 3 :status=200; DATA 3 hi; END 3")
	b.Close()
	equal(t, p.conn.NextReady(), nil)

	p.must(p.WriteSettings(window(0))) // makes it negative
	p.must(p.WriteWindowUpdate(1, 3))
	p.flush()
	equal(t, p.conn.NextReady(), a)
	equal(t, p.respond(a, "cdef"), 1)
	p.must(p.WriteSettings(window(9)))
	p.flush()
	equal(t, p.conn.NextReady(), a)
	p.respond(a, "def")
	p.expect("DATA 1 cdef")
}

// Each stream could take all that becomes available. With pause, the first one runs out of data
// just as it has done so, and comes back a moment later.
func TestStreamsShareTheConnection(t *testing.T) {
	for _, streams := range []int{2, 3, 8} {
		for _, pause := range []bool{false, true} {
			for _, scarce := range []string{"window", "output"} {
				p, body := dial(t, window(maxWindow)), make([]byte, 2*maxOutput)
				if scarce == "output" {
					p.must(p.WriteWindowUpdate(0, 1<<30))
				}
				var all []*Stream
				for i := range streams {
					all = append(all, p.open(uint32(2*i+1), true, get))
					p.respond(all[i], endless)
				}
				for _, s := range all {
					p.respond(s, string(body))
				}
				turns := map[*Stream]int{}
				for range 10 * streams {
					if p.conn.Sent(len(p.conn.Output())); scarce == "window" {
						p.must(p.WriteWindowUpdate(0, maxFrameSize))
						p.flush()
					}
					first := p.conn.NextReady()
					turns[first]++
					if pause {
						_, err := first.Write(body[:min(p.conn.window, maxOutput)])
						p.must(err)
					} else {
						p.respond(first, string(body))
					}
					for s := p.conn.NextReady(); s != nil; s = p.conn.NextReady() {
						equal(t, p.respond(s, "x"), 0)
					}
					equal(t, p.respond(first, "x"), 0)
				}
				for _, s := range all {
					if turns[s] != 10 {
						t.Errorf("%d streams, scarce %s, pause %v: stream %d had %d turns", streams, scarce, pause, s.id, turns[s])
					}
				}
			}
		}
	}
}

func TestWindowsGrowWithinTheReserve(t *testing.T) {
	p := dial(t)
	upload := func(id uint32) (s *Stream, size int) {
		s, size = p.open(id, false, post), defaultWindow
		for range 5 {
			p.granted[id] = 0
			p.data(id, false, strings.Repeat("x", size))
			p.flush()
			for b, n := make([]byte, 2*maxStreamWindow), 1; n > 0; {
				n, _ = s.Read(b)
			}
			p.expect("")
			size = p.granted[id]
		}
		return s, size
	}
	first, a := upload(1)
	_, b := upload(3)
	_, c := upload(5)
	_, d := upload(7)
	equal(t, [...]int{a, b, a + b + c, d}, [...]int{maxStreamWindow, maxStreamWindow, 3*defaultWindow + spareWindow, defaultWindow})
	first.Close()
	p.frames()
	_, e := upload(9)
	equal(t, e, maxStreamWindow)
}

func TestShutdownLetsOpenStreamsFinish(t *testing.T) {
	p := dial(t)
	a := p.open(1, false, post)
	p.conn.Shutdown()
	p.conn.Shutdown()
	p.expect("GOAWAY 2147483647 NO_ERROR; PING false shutdown")
	b := p.open(3, true, get) // has crossed the GOAWAY
	p.must(p.WritePing(true, [8]byte([]byte(shutdownPing))))
	p.headers(5, false, post)
	p.data(5, true, "late")
	p.data(1, true, "hi")
	p.expect("GOAWAY 3 NO_ERROR; RST 5 REFUSED_STREAM")
	equal(t, read(a, whole), postLines+chunked+"2\r\nhi\r\n0\r\n\r\n")
	p.respond(a, noContent)
	equal(t, p.conn.Done(), false)
	p.respond(b, noContent)
	p.expect("HEADERS 1 :status=204; END 1; HEADERS 3 :status=204; END 3")
	equal(t, p.conn.Done() && !p.conn.Broken(), true)

	p.data(0, false, "an error")
	p.expect("GOAWAY 3 PROTOCOL_ERROR") // stream 5 is still unprocessed
}

func TestTimeouts(t *testing.T) {
	for name, c := range map[string]struct {
		begin  func(*peer)
		after  time.Duration // 0: never
		want   string
		faults []Fault
	}{
		"no request": {func(*peer) {}, timeouts.Head, "GOAWAY 0 NO_ERROR", []Fault{FaultTime}},
		"half a head": {func(p *peer) {
			p.open(1, true, get)
			p.must(p.WriteHeaders(h2.HeadersFrameParam{StreamID: 3, BlockFragment: []byte{0x82}}))
		}, timeouts.Head, "GOAWAY 1 NO_ERROR", []Fault{FaultTime}},
		"idle":              {func(p *peer) { p.open(1, true, get).Close() }, timeouts.Idle, "GOAWAY 1 NO_ERROR", nil},
		"PING is not acked": {func(p *peer) { p.open(1, true, get).Close(); p.conn.Shutdown() }, time.Second, "GOAWAY 1 NO_ERROR", nil},
		"slow server":       {func(p *peer) { p.open(1, true, get) }, 0, "", nil},
	} {
		t.Run(name, func(t *testing.T) {
			p := dial(t, window(0))
			c.begin(p)
			p.frames()
			var waited time.Duration
			for next := p.conn.Tick(p.now); !p.conn.Done() && waited < time.Hour; next = p.conn.Tick(p.now.Add(waited)) {
				waited += next
			}
			p.expect(c.want)
			if c.after != 0 && waited != c.after || !slices.Equal(p.faults, c.faults) {
				t.Errorf("ended after %v with %v", waited, p.faults)
			}
		})
	}
}

// wait lets time pass, and calls Tick as often as it may ask for.
func (p *peer) wait(d time.Duration) {
	p.flush()
	for end := p.now.Add(d); p.now.Before(end); p.now = p.now.Add(QuickTick) {
		p.conn.Tick(p.now)
	}
}

func TestStalledStreamIsResetAlone(t *testing.T) {
	for name, c := range map[string]struct {
		window uint32
		busy   bool // another stream sends all the time
	}{"its own window": {10, false}, "beside a busy stream": {10, true}, "the connection's window": {maxWindow, false}} {
		t.Run(name, func(t *testing.T) {
			p := dial(t, window(c.window))
			a, b, quiet, busy := p.open(1, true, get), p.open(3, true, get), p.open(5, true, get), p.open(7, true, get)
			p.respond(busy, endless)
			for _, s := range []*Stream{a, b} {
				for p.respond(s, endless); p.respond(s, large) > 0; {
					p.frames()
				}
			}
			for range timeouts.Stall / time.Second {
				if c.busy {
					p.must(p.WriteWindowUpdate(7, 1))
					equal(t, p.respond(busy, "x"), 1)
				}
				p.frames()
				p.wait(time.Second)
			}
			equal(t, a.Failed() || b.Failed(), false)
			p.wait(time.Second)
			got := p.frames()
			slices.Sort(got)
			equal(t, fmt.Sprintf("%v %v", got, p.faults), "[RST 1 CANCEL RST 3 CANCEL] [http2_stalled http2_stalled]")
			p.wait(2 * timeouts.Stall)
			p.respond(quiet, noContent)
			p.expect("HEADERS 5 :status=204; END 5")
		})
	}
}

func TestSlowReaderIsNotStalled(t *testing.T) {
	p := dial(t, window(1))
	s := p.open(1, true, get)
	p.respond(s, endless)
	for range 10 {
		equal(t, p.respond(s, "xx"), 1)
		p.frames()
		p.wait(timeouts.Stall - time.Second)
		p.must(p.WriteWindowUpdate(1, 1))
		p.flush()
	}
}

// TestRequestMayEndAfterItsResponse: curl 7.88 loses the response if a reset follows it closely, and
// hangs if no frame follows the end of its request.
func TestRequestMayEndAfterItsResponse(t *testing.T) {
	full := strings.Repeat("x", defaultWindow)
	for name, c := range map[string]struct {
		then      func(*peer)
		want      string
		confirmed int
	}{
		"the rest":  {func(p *peer) { p.data(1, true, "rest") }, "", 4},
		"no body":   {func(p *peer) { p.data(1, true, "") }, "", 1},
		"a trailer": {func(p *peer) { p.headers(1, true, "sum=1") }, "", 0},
		"nothing":   {func(p *peer) { p.wait(lingerTime); p.expect(""); p.wait(QuickTick) }, "RST 1 NO_ERROR", 0},
		"a full window": {func(p *peer) {
			p.data(1, false, full)
			p.expect("")
			equal(p.t, p.granted[1] >= defaultWindow/2, true)
			p.wait(2 * lingerTime)
		}, "RST 1 NO_ERROR", 0},
	} {
		t.Run(name, func(t *testing.T) {
			p := dial(t)
			s := p.open(1, false, post+"|content-length=20000000")
			p.respond(s, "HTTP/1.1 204 \r\n\r\n")
			s.Close()
			p.expect("HEADERS 1 :status=204; END 1")
			equal(t, p.conn.NeedsQuickTick(), true)
			p.granted[0] = 0
			c.then(p)
			p.expect(c.want)
			equal(t, p.granted[0], c.confirmed)
			p.wait(QuickTick)
			equal(t, p.conn.Idle() && !p.conn.NeedsQuickTick(), true)
		})
	}
}
