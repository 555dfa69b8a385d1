package http2

import (
	"time"

	"pen/proxy/internal/http1"
)

// MaxStreams is how many requests a client may have in flight.
const MaxStreams = 128

// Bounds on memory. With the default window, an open stream holds at most 64 KiB each of head, body and
// trailer, until they are read. With spareWindow, the output and a header block, a client can occupy
// about 28 MiB.
const (
	// maxHeld bounds a connection's streams, including ended streams that the caller has yet to close.
	maxHeld = 2 * MaxStreams

	// connWindow is the connection's receive window. It is so large that only the streams' windows
	// bound what is buffered. Otherwise bodies that wait for their servers could use it up and stall
	// the other streams.
	connWindow = 1 << 30
	// A stream whose reader keeps up gets a larger window, up to maxStreamWindow, out of the
	// connection's reserve of spareWindow bytes. The default window would limit an upload to 64 KiB per
	// round trip.
	maxStreamWindow = 1 << 20
	spareWindow     = 2 << 20

	maxOutput = 64 << 10 // streams wait while this many bytes of output are unsent

	// maxHeaderList bounds the decoded size of a header block; a larger block ends the connection. A
	// request within this bound gets status 431 if its head exceeds http1.MaxHeadSize as HTTP/1.1.
	maxHeaderList    = 4 * http1.MaxHeadSize
	maxContinuations = 2 * maxHeaderList / maxFrameSize
)

// Fault is why a request or a connection is refused.
type Fault uint8

// The faults. The first five concern one request, and the others end the connection.
const (
	FaultMalformed    Fault = iota // a malformed message (RFC 9113, 8.1.1), or another stream error
	FaultStreams                   // more than MaxStreams open streams, or more than maxHeld in all
	FaultTunnel                    // a request with the method CONNECT
	FaultStalled                   // a response waits for a window that is not opened
	FaultDelayed                   // the client cancelled a request that was delayed because of earlier cancellations
	FaultProtocol                  // an invalid frame
	FaultResets                    // too many streams were refused, or were cancelled hastily
	FaultContinuation              // a header block in too many frames
	FaultHeaderSize                // a header block that is too large when decoded
	FaultControlRate               // too many SETTINGS, PING and GOAWAY frames
	FaultEmptyFrames               // too many frames that move no data
	FaultTime                      // the first request or a header block took too long
	Faults                         // the number of faults
)

// String returns the fault's name in the counters of refusals.
func (f Fault) String() string {
	return [...]string{
		FaultMalformed:    "http2_malformed",
		FaultStreams:      "http2_streams",
		FaultTunnel:       "http2_connect",
		FaultProtocol:     "http2_protocol",
		FaultResets:       "http2_resets",
		FaultContinuation: "http2_continuation",
		FaultHeaderSize:   "http2_header_size",
		FaultControlRate:  "http2_control_rate",
		FaultEmptyFrames:  "http2_empty_frames",
		FaultStalled:      "http2_stalled",
		FaultDelayed:      "http2_delayed",
		FaultTime:         "http2_timeout",
	}[f]
}

// budget is a token bucket that limits one kind of work that a client can cause. Time refills it, and
// so does useful traffic: a fast transfer has many PINGs and WINDOW_UPDATEs.
type budget struct {
	left, burst, perSecond int32
	fault                  Fault
}

func (b *budget) refill(n int32) { b.left = min(b.left+n, b.burst) }

type budgets struct {
	resets budget // pays for requests that this end refuses or resets for the client's errors
	// cancels pays for admitting requests. hasty pays for a request that is cancelled before its
	// response, if it is younger than hastyTime or has a large head.
	cancels, hasty budget
	control, empty budget
	refilled       time.Duration

	// The frames that this end sends earn the peer these two allowances, which are spent before the
	// tokens of budgets.empty. They can be far above that budget's burst, because a whole window of
	// data may be in flight.
	updates  int // WINDOW_UPDATE frames that may arrive for DATA that was sent
	lateData int // bytes of DATA that may still arrive on streams that this end has reset
}

const (
	maxUpdates  = 1 << 20
	maxLateData = MaxStreams*defaultWindow + spareWindow
)

// expectUpdates notes that a frame with n bytes of DATA was sent. A client may confirm each read of
// its application, down to 256 bytes, for both the stream and the connection.
func (b *budgets) expectUpdates(n int) { b.updates = min(b.updates+2*(1+n/256), maxUpdates) }

func fullBudgets() budgets {
	return budgets{
		resets:  budget{4 * MaxStreams, 4 * MaxStreams, 100, FaultResets},
		cancels: budget{left: 4 * MaxStreams, burst: 4 * MaxStreams, perSecond: 100}, // large burst: a browser cancels all streams when it leaves a page
		hasty:   budget{4096, 4096, 1000, FaultResets},                               // large burst: a client's late cancellations look hasty if pen reads its frames late
		control: budget{100, 100, 10, FaultControlRate},
		empty:   budget{1000, 1000, 100, FaultEmptyFrames},
	}
}

// refillEvery is the interval at which time adds tokens to the budgets. It is short, so that streams
// that wait for a token start at an even rate.
const refillEvery = 100 * time.Millisecond

// advance sets the time, and refills the budgets.
func (c *Conn) advance(now time.Time) {
	c.now = now.Sub(c.origin)
	b := &c.budgets
	steps := (c.now - b.refilled) / refillEvery
	if steps <= 0 {
		return
	}
	b.refilled += steps * refillEvery
	for _, one := range [...]*budget{&b.resets, &b.cancels, &b.hasty, &b.control, &b.empty} {
		one.refill(int32(min(steps, 600)) * one.perSecond / int32(time.Second/refillEvery))
	}
	c.admitDelayed()
}

// reward refills the budgets a little, after a frame that has moved a message forward.
func (b *budgets) reward() {
	b.control.refill(1)
	b.empty.refill(3) // pays for, say, a WINDOW_UPDATE and two PRIORITY frames of a new stream
}

// spend takes a token, and ends the connection if there is none. At the client's end it does nothing,
// since servers are trusted.
func (c *Conn) spend(b *budget) { c.spendMany(b, 1) }

func (c *Conn) spendMany(b *budget, n int32) {
	if c.isClient {
		return
	}
	b.left -= n
	if b.left < 0 {
		c.fail(b.fault, codeCalm)
	}
}

// Timeouts bound how long a client may keep the server's end waiting.
type Timeouts struct {
	Head time.Duration // timeout for the first request, and for the rest of a header block
	Idle time.Duration // between requests
	// Stall limits the wait for a flow-control window. Only the streams that wait are reset.
	Stall time.Duration
}

// wait is what a connection waits for.
type wait uint8

const (
	waitsForHead wait = iota
	waitsForRequest
	waitsForWindow // the connection's flow-control window
	waitsForServers
)

// timer tracks how long a connection has waited. Tick samples the progress, so that sending and
// receiving need not read a clock.
type timer struct {
	Timeouts
	wait wait
	// since is the time of the first Tick that saw the connection wait, with no progress after it.
	since    time.Duration
	progress bool
	lingers  bool // a stream whose response is complete may be waiting for its request to end
}

// lingerTime is how long a client may take to end a request whose response is complete.
const lingerTime = time.Second

// Tick enforces the Timeouts, and returns the time until it is to be called again. A timeout may fire
// late, since a wait counts from the first Tick that sees it.
func (c *Conn) Tick(now time.Time) (next time.Duration) {
	c.advance(now)
	t := &c.timer
	t.lingers = false
	for _, s := range c.streams.all() {
		s.tick()
	}
	if w := c.waitsFor(); w != t.wait || t.progress {
		t.wait = w
		t.since = c.now
		t.progress = false
	}
	switch waited := c.now - t.since; {
	case t.wait == waitsForHead && waited >= t.Head:
		c.fail(FaultTime, codeNone)
	case t.wait == waitsForWindow && waited >= t.Stall:
		for len(c.blocked) > 0 {
			c.blocked[0].resetStalled()
		}
	case t.wait == waitsForRequest && waited >= t.Idle, c.stage == warned && t.wait == waitsForRequest && waited > 0:
		c.StopAccepting()
	}
	switch {
	case c.NeedsQuickTick():
		return QuickTick
	case t.wait == waitsForRequest && c.stage == running:
		return min(t.Head, t.Idle, slowTick)
	}
	return min(t.Head, t.Stall, slowTick) / 10
}

// slowTick is the longest interval that Tick returns, for an idle connection. A busy connection gets at
// most a tenth of it, so that the caller notices a slow client after a second.
const slowTick = 10 * time.Second

// QuickTick is the interval that Tick returns while a stream waits for an admission token, or waits for
// the end of its request after a complete response.
const QuickTick = refillEvery

// NeedsQuickTick reports whether Tick is to be called within QuickTick, whatever it has returned before.
// It can become true in Receive and in Stream.Close.
func (c *Conn) NeedsQuickTick() bool { return c.timer.lingers || len(c.admission.delayed) > 0 }

// tick ends a stream that has waited too long for the end of its request, or for its own window. The
// wait for a window does not count while the connection's output is full, because the client may not
// have received the data that it is to confirm.
func (s *Stream) tick() {
	c := s.conn
	waits := s.closed || (s.isBlocked && s.out.window <= 0 && s.out.decoder.InBody() && c.outputRoom() > 0)
	if !s.waits {
		s.since = c.now
	}
	s.waits = waits
	switch {
	case !waits:
	case !s.closed && c.now-s.since >= c.timer.Stall:
		s.resetStalled()
	case s.closed && c.now-s.since >= lingerTime:
		s.Reset(codeNone)
	case s.closed:
		c.timer.lingers = true
	}
}

// resetStalled resets a stream whose response has waited too long for a window. It restarts the timeout
// for the other streams: the client may now drop its buffered data of this stream, and open the
// connection's window.
func (s *Stream) resetStalled() {
	s.conn.report(FaultStalled)
	s.Reset(codeCancel)
	s.conn.timer.progress = true
}

func (c *Conn) waitsFor() wait {
	switch {
	case !c.Begun() || c.block.open:
		return waitsForHead
	case c.Idle():
		return waitsForRequest
	case c.out == nil && c.window <= 0 && len(c.blocked) > 0:
		return waitsForWindow
	}
	return waitsForServers
}
