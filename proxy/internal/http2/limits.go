package http2

import (
	"slices"
	"time"

	"pen/proxy/internal/http1"
)

// MaxStreams is how many requests a client may have in flight.
const MaxStreams = 128

// Bounds on memory. An open stream holds at most 64 KiB each of head, body and trailer, until they
// are read. With the reserve, the output and a header block, a client can occupy about 28 MiB.
const (
	// maxHeld also counts streams that have ended and that the caller has yet to close.
	maxHeld = 2 * MaxStreams

	// Only the streams' windows bound what is buffered. If the connection's did, bodies that wait
	// for their servers could use it up and stall the others.
	connWindow = 1 << 30
	// A stream whose reader keeps up gets a larger window, out of a reserve of the connection. The
	// default would limit an upload to 64 KiB per round trip.
	maxStreamWindow = 1 << 20
	spareWindow     = 2 << 20

	maxOutput = 64 << 10 // streams wait while this much is unsent

	// A head between http1.MaxHeadSize and this, after decoding, gets status 431.
	maxHeaderList    = 4 * http1.MaxHeadSize
	maxContinuations = 2 * maxHeaderList / maxFrameSize
)

// Fault is why a request or a connection is refused.
type Fault uint8

// The faults. The first three refuse one request, and the others end the connection.
const (
	FaultMalformed    Fault = iota // fields or lengths that RFC 9113, 8.1.1 forbids
	FaultStreams                   // more than MaxStreams
	FaultTunnel                    // CONNECT
	FaultProtocol                  // an invalid frame
	FaultResets                    // too many streams were reset before their response
	FaultContinuation              // a header block in too many frames
	FaultHeaderSize                // a header block that decodes to too much
	FaultControlRate               // too many SETTINGS and PING frames
	FaultEmptyFrames               // too many frames that move no data
	FaultStalled                   // a response waits for a window that is not opened
	FaultTime                      // the preface or a head took too long
	Faults                         // how many there are
)

// String is the reason's name in counters.
func (f Fault) String() string {
	return [...]string{
		FaultMalformed: "http2_malformed", FaultStreams: "http2_streams", FaultTunnel: "http2_connect",
		FaultProtocol: "http2_protocol", FaultResets: "http2_resets", FaultContinuation: "http2_continuation",
		FaultHeaderSize: "http2_header_size", FaultControlRate: "http2_control_rate", FaultEmptyFrames: "http2_empty_frames",
		FaultStalled: "http2_stalled", FaultTime: "http2_timeout",
	}[f]
}

// budget is a token bucket for frames that cost us work and serve no request. Time refills it, and
// so does useful traffic: a fast transfer has many PINGs and WINDOW_UPDATEs.
type budget struct {
	left, burst, perSecond int32
	fault                  Fault
}

func (b *budget) refill(n int32) { b.left = min(b.left+n, b.burst) }

type budgets struct {
	resets, control, empty budget
	refilled               time.Time

	// These are earned, and are used up before empty. They can be far above its burst, because a
	// whole window may be on its way.
	updates  int // WINDOW_UPDATE frames, for DATA that was sent
	lateData int // bytes of DATA, for streams that this end has reset
}

const (
	maxUpdates  = 1 << 20
	maxLateData = MaxStreams*defaultWindow + spareWindow
)

// expectUpdates notes that a frame with n bytes of DATA was sent. A client may confirm each read of
// its application, down to 256 bytes, for both the stream and the connection.
func (b *budgets) expectUpdates(n int) { b.updates = min(b.updates+2*(1+n/256), maxUpdates) }

func fullBudgets(now time.Time) budgets {
	return budgets{
		resets:   budget{4 * MaxStreams, 4 * MaxStreams, 100, FaultResets}, // a browser cancels all streams when it leaves a page
		control:  budget{100, 100, 10, FaultControlRate},
		empty:    budget{1000, 1000, 100, FaultEmptyFrames},
		refilled: now,
	}
}

func (b *budgets) advance(now time.Time) {
	seconds := now.Sub(b.refilled) / time.Second
	if seconds <= 0 {
		return
	}
	b.refilled = b.refilled.Add(seconds * time.Second)
	for _, one := range [...]*budget{&b.resets, &b.control, &b.empty} {
		one.refill(int32(min(seconds, 60)) * one.perSecond)
	}
}

// reward notes a frame that has moved a message forward.
func (b *budgets) reward() {
	b.control.refill(1)
	b.empty.refill(3) // such as a WINDOW_UPDATE and two PRIORITY frames for a new stream
}

// spend takes a token, and ends the connection if there is none. A server is trusted.
func (c *Conn) spend(b *budget) {
	if c.isClient {
		return
	}
	if b.left--; b.left < 0 {
		c.fail(b.fault, codeCalm)
	}
}

// Timeouts bound how long a client may keep the server's end waiting.
type Timeouts struct {
	Head  time.Duration // for the first request, and for the rest of a header block
	Idle  time.Duration // between requests
	Stall time.Duration // for a window, while nothing else is sent
}

// wait is what a connection waits for.
type wait uint8

const (
	waitsForHead wait = iota
	waitsForRequest
	waitsForWindow
	waitsForServers
)

// timer samples the connection's progress, so that traffic needs no clock.
type timer struct {
	Timeouts
	wait     wait
	since    time.Time // the first Tick that has seen this wait and no later progress
	progress bool
}

// Tick enforces the Timeouts, and returns when to call it again. A timeout may strike that much
// later than it is due, never earlier.
func (c *Conn) Tick(now time.Time) (next time.Duration) {
	for _, s := range c.streams {
		if s.overdue {
			s.Reset(codeNone)
		}
		s.overdue = s.closed
	}
	t := &c.timer
	if w := c.waitsFor(); w != t.wait || t.progress {
		t.wait, t.since, t.progress = w, now, false
	}
	switch waited := now.Sub(t.since); {
	case t.wait == waitsForHead && waited >= t.Head:
		c.fail(FaultTime, codeNone)
	case t.wait == waitsForWindow && waited >= t.Stall:
		c.fail(FaultStalled, codeCalm)
	case t.wait == waitsForRequest && waited >= t.Idle, c.stage == warned && t.wait == waitsForRequest && waited > 0:
		c.StopAccepting()
	}
	if t.wait == waitsForRequest && c.stage == running {
		return min(t.Head, t.Idle)
	}
	return min(t.Head, t.Stall) / 10
}

func (c *Conn) waitsFor() wait {
	switch {
	case !c.Begun() || c.block.open:
		return waitsForHead
	case c.Idle():
		return waitsForRequest
	case c.out == nil && slices.ContainsFunc(c.blocked, func(s *Stream) bool { return s.err == nil && s.sendWindow() <= 0 }):
		return waitsForWindow
	}
	return waitsForServers
}
