package http2

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	h2 "golang.org/x/net/http2"
)

// heap returns the bytes in use.
func heap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// checkHeap fails if more than limit bytes were added to before.
func (p *peer) checkHeap(before, limit int) {
	p.t.Helper()
	if grown := heap() - before; grown > limit {
		p.t.Errorf("the heap has grown by %d bytes, more than %d", grown, limit)
	}
	runtime.KeepAlive(p)
}

func (p *peer) ping()            { p.must(p.WritePing(false, [8]byte{})) }
func (p *peer) cancel(id uint32) { p.must(p.WriteRSTStream(id, h2.ErrCodeCancel)) }

// closeFailed closes the streams that were reset, as every caller does.
func (p *peer) closeFailed() {
	p.flush()
	for s := p.conn.NextReady(); s != nil; s = p.conn.NextReady() {
		if s.Failed() {
			s.Close()
		}
	}
}

// offer sends a request, which the caller sees unless it is delayed.
func (p *peer) offer(id uint32, end bool, fields string) {
	p.headers(id, end, fields)
	p.closeFailed()
}

// Fifty callers with a deadline of 100 ms call a slow method, for a minute.
func TestCancelledCallsOnlySlowDownTheirLike(t *testing.T) {
	p := dial(t)
	watch, id, forwarded := p.open(1, false, grpc+"|x=watch"), uint32(3), 0
	serve := func() {
		p.flush()
		for s := p.conn.NextReady(); s != nil; s = p.conn.NextReady() {
			if s.Failed() {
				s.Close()
			} else {
				forwarded++
			}
		}
	}
	for range 600 {
		first := id
		for ; id < first+100; id += 2 {
			p.headers(id, true, get+"slow")
		}
		serve()
		fast := p.open(id, true, get+"fast") // at once
		p.respond(fast, noContent)
		fast.Close()
		p.wait(100 * time.Millisecond)
		for ; first < id; first += 2 {
			p.cancel(first)
		}
		serve()
		p.frames()
		id += 2
	}
	if most := 512 + 60*100 + 600; forwarded > most || forwarded < 60*100 {
		t.Errorf("%d calls were forwarded, want from 6000 to %d", forwarded, most)
	}
	equal(t, fmt.Sprintf("%v %d", slices.Compact(slices.Clone(p.faults)), len(p.faults)), fmt.Sprint("[http2_delayed] ", 600*50-forwarded))
	p.respond(watch, noContent)
	p.expect("HEADERS 1 :status=204; END 1")
}

// The client varies its path, and has used all tokens. Its further requests start by time alone.
func TestDelayedRequestsStartInOrder(t *testing.T) {
	p, id := dial(t), uint32(1)
	for ; id < 2*512; id += 2 {
		p.open(id, true, fmt.Sprint(get, id))
		p.cancel(id)
		p.closeFailed()
	}
	for i := range uint32(30) {
		p.headers(id+2*i, true, get)
	}
	p.wait(QuickTick)
	for range 3 {
		equal(t, p.conn.NextReady() == nil && p.conn.NeedsQuickTick(), true)
		p.wait(QuickTick)
		for range 10 {
			equal(t, p.conn.NextReady().id, id)
			id += 2
		}
	}
	equal(t, p.conn.NeedsQuickTick() || p.faults != nil, false)
}

// Each flood has stream 1, with a response that waits for its window, and never reads.
func TestFloodsEndTheConnection(t *testing.T) {
	const resets, hasty, control, empty, maxHeap = 520, 4100, 105, 1010, 1 << 20
	bomb := get + strings.Repeat("|x="+strings.Repeat("a", 4000), 100)
	fragment := func(p *peer, id uint32, b string) {
		if id == 3 {
			p.must(p.WriteHeaders(h2.HeadersFrameParam{StreamID: 3, BlockFragment: []byte{0x82}}))
		}
		p.must(p.WriteContinuation(3, false, []byte(b)))
	}
	var first *Stream
	for name, c := range map[string]struct {
		fault  Fault
		rounds int
		round  func(p *peer, id uint32)
	}{
		"rapid reset": {FaultResets, hasty, func(p *peer, id uint32) { p.headers(id, true, get); p.cancel(id) }},
		"large heads": {FaultResets, hasty / 10, func(p *peer, id uint32) {
			p.offer(id, true, get+strings.Repeat("|x="+strings.Repeat("a", 4000), 15))
			p.now = p.now.Add(hastyTime / 10)
			p.cancel(id)
		}},
		"reset once seen": {FaultResets, hasty, func(p *peer, id uint32) { p.offer(id, true, get); p.cancel(id) }},
		"reset by overflow": {FaultResets, resets, func(p *peer, id uint32) {
			p.offer(id, true, get)
			p.must(p.WriteWindowUpdate(id, maxWindow))
			p.must(p.WriteWindowUpdate(id, 1))
		}},
		"reset by late DATA": {FaultResets, resets, func(p *peer, id uint32) { p.offer(id, true, get); p.data(id, false, "x") }},
		"reset by a length":  {FaultResets, resets, func(p *peer, id uint32) { p.offer(id, false, post+"|content-length=0"); p.data(id, false, "x") }},
		"reset by a trailer": {FaultResets, resets, func(p *peer, id uint32) { p.offer(id, false, post); p.headers(id, false, "x=y") }},
		"malformed":          {FaultResets, resets, func(p *peer, id uint32) { p.headers(id, true, "x=y") }},
		"too many streams":   {FaultResets, resets + MaxStreams, func(p *peer, id uint32) { p.headers(id, true, get) }},
		"empty CONTINUATION": {FaultContinuation, maxContinuations, func(p *peer, id uint32) { fragment(p, id, "") }},
		"full CONTINUATION":  {FaultHeaderSize, 2, func(p *peer, id uint32) { fragment(p, id, strings.Repeat("\x90", maxFrameSize)) }},
		"endless field":      {FaultHeaderSize, 1, func(p *peer, id uint32) { fragment(p, id, "\x00\x7f\xff\xff\x7f") }},
		"hpack bomb":         {FaultHeaderSize, 1, func(p *peer, id uint32) { p.headers(id, true, bomb) }},
		"PING":               {FaultControlRate, control, func(p *peer, _ uint32) { p.ping() }},
		"SETTINGS":           {FaultControlRate, control, func(p *peer, _ uint32) { p.must(p.WriteSettings()) }},
		"GOAWAY":             {FaultControlRate, control, func(p *peer, _ uint32) { p.must(p.WriteGoAway(0, 0, nil)) }},
		"empty DATA":         {FaultEmptyFrames, empty, func(p *peer, _ uint32) { p.data(1, false, "") }},
		"only padding":       {FaultEmptyFrames, empty, func(p *peer, _ uint32) { p.must(p.WriteDataPadded(1, false, nil, make([]byte, 255))) }},
		"PRIORITY":           {FaultEmptyFrames, empty, func(p *peer, id uint32) { p.must(p.WritePriority(id, h2.PriorityParam{})) }},
		"extension":          {FaultEmptyFrames, empty, func(p *peer, _ uint32) { p.must(p.WriteRawFrame(0x42, 0, 0, nil)) }},
		"WINDOW_UPDATE":      {FaultEmptyFrames, empty, func(p *peer, _ uint32) { p.must(p.WriteWindowUpdate(0, 1)) }},
		"DATA after a reset": {FaultEmptyFrames, empty + 8, func(p *peer, _ uint32) { first.Refuse(); p.data(1, false, large[:maxFrameSize/2]) }},
		"tiny increments": {FaultEmptyFrames, empty, func(p *peer, _ uint32) {
			p.must(p.WriteWindowUpdate(1, 1))
			p.flush()
			_, _ = first.Write([]byte("xx")) // takes one byte, or has failed
		}},
	} {
		t.Run(name, func(t *testing.T) {
			p := dial(t, window(0))
			first = p.open(1, false, post)
			p.respond(first, endless+"x")
			before := heap()
			for i := 0; i < c.rounds && !p.conn.Done(); i++ {
				c.round(p, uint32(3+2*i))
				if p.closeFailed(); i == c.rounds*9/10 {
					p.checkHeap(before, maxHeap)
				}
			}
			got := p.frames()
			if !slices.Contains(p.faults, c.fault) || !strings.HasSuffix(got[len(got)-1], " ENHANCE_YOUR_CALM") || !first.Failed() {
				t.Errorf("got %v and %q", slices.Compact(p.faults), got[len(got)-1])
			}
		})
	}
}

func TestClientThatNeverReads(t *testing.T) {
	p, before := dial(t, window(maxWindow)), heap()
	p.must(p.WriteWindowUpdate(0, 1<<30))
	for id := uint32(1); id < 2*MaxStreams; id += 2 {
		p.respond(p.open(id, true, get), endless+large)
	}
	if n := len(p.conn.Output()); n > maxOutput+maxFrameSize+frameHeaderSize {
		t.Errorf("the streams have written %d bytes", n)
	}
	for i := 0; p.conn.WantsInput(); i++ { // at a rate that is allowed
		if p.now = p.now.Add(time.Second); i > maxOutput {
			t.Fatal("input is still wanted")
		}
		p.ping()
		p.flush()
	}
	p.checkHeap(before, 1<<20)
	p.frames()
	equal(t, p.conn.WantsInput() && p.conn.Ready() == MaxStreams-1 && p.faults == nil, true)
}

// Every stream has the largest head, body and trailer, and the caller reads and closes nothing.
func TestMostMemoryOfAConnection(t *testing.T) {
	fields, body := strings.Repeat("|x="+strings.Repeat("a", 4000), 16), strings.Repeat("x", defaultWindow)
	p, before := dial(t), heap()
	for id := uint32(1); id < 2*maxHeld; id += 2 {
		p.open(id, false, post+fields)
		p.data(id, false, body)
		if p.headers(id, true, fields[1:]); id < 2*MaxStreams {
			p.cancel(id)
		}
	}
	p.headers(2*maxHeld+1, true, get)
	p.expect("RST 513 REFUSED_STREAM")
	p.checkHeap(before, 26<<20)
}

func TestUsualClientsTripNoBound(t *testing.T) {
	const message = "\x00\x00\x00\x00\x02hi"
	for name, client := range map[string]func(*peer){
		"leaving pages": func(p *peer) {
			for page := range uint32(20) {
				for i := range uint32(MaxStreams) {
					p.open(2*(page*MaxStreams+i)+1, true, get)
				}
				for i := range uint32(MaxStreams) {
					id := 2*(page*MaxStreams+i) + 1
					for range 3 {
						p.must(p.WritePriority(id, h2.PriorityParam{}))
					}
					p.cancel(id)
				}
				p.closeFailed()
				p.now = p.now.Add(2 * time.Second)
			}
		},
		"BDP pings in a download": func(p *peer) {
			s := p.open(1, true, grpc)
			p.respond(s, endless)
			for range 2000 {
				p.respond(s, large[:2000])
				p.ping()
				p.must(p.WriteWindowUpdate(0, 2000))
				p.must(p.WriteWindowUpdate(1, 2000))
				p.frames()
			}
		},
		"small reads of a large window": func(p *peer) {
			const size = 4 << 20
			p.must(p.WriteSettings(window(size)))
			p.must(p.WriteWindowUpdate(0, size))
			s := p.open(1, true, get)
			for p.respond(s, endless); s.sendWindow() > 0; p.conn.Sent(len(p.conn.Output())) {
				p.respond(s, large)
			}
			for range size / 1024 {
				p.must(p.WriteWindowUpdate(0, 1024))
				p.must(p.WriteWindowUpdate(1, 1024))
			}
		},
		"small messages for hours": func(p *peer) {
			s := p.open(1, false, grpc)
			p.respond(s, endless)
			for range 3 * 3600 {
				p.data(1, false, message)
				p.flush()
				read(s, 64)
				equal(p.t, p.respond(s, message), len(message))
				p.must(p.WriteWindowUpdate(0, uint32(len(message))))
				p.must(p.WriteWindowUpdate(1, uint32(len(message))))
				p.ping()
				p.frames()
				p.now = p.now.Add(time.Second)
				p.conn.Tick(p.now)
			}
		},
		"small messages that cross the response": func(p *peer) {
			s := p.open(1, false, grpc)
			p.respond(s, noContent)
			s.Close()
			p.expect("HEADERS 1 :status=204; END 1; RST 1 NO_ERROR")
			for range defaultWindow / len(message) {
				p.data(1, false, message)
			}
			p.cancel(1)
			p.expect("")
		},
		"keepalive pings": func(p *peer) {
			p.open(1, true, grpc)
			for range 1000 {
				p.now = p.now.Add(time.Second)
				p.must(p.WritePing(false, [8]byte([]byte("12345678"))))
				p.expect("PING true 12345678")
				p.conn.Tick(p.now)
			}
		},
		"a reset after each response": func(p *peer) {
			for id := uint32(1); id < 5000; id += 2 {
				s := p.open(id, true, get)
				p.respond(s, noContent)
				s.Close()
				p.cancel(id)
				p.frames()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := dial(t)
			client(p)
			if p.flush(); p.faults != nil || p.conn.Done() {
				t.Errorf("got %v", p.faults)
			}
		})
	}
}
