// Package http2 is the HTTP/2 protocol (RFC 9113) as a state machine without I/O, clock, locks or
// goroutines. The caller passes in the bytes of a connection and sends its output.
//
// To the caller each Stream looks like a non-blocking connection that carries one HTTP/1.1 request
// and its response. So requests of both versions take the same path, and pass the same parser.
package http2

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http2/hpack"
)

// Protocol is the name of HTTP/2 in ALPN.
const Protocol = "h2"

// Preface is what a client sends first.
const Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

// Conn is one end of an HTTP/2 connection. Calls on a Conn or its streams may leave work for the
// caller: Output to send and, at the server's end, streams of NextReady to serve.
type Conn struct {
	onFault  func(Fault) // may be nil
	isClient bool

	// Receiving.
	preface string  // the part of the client's preface that is still expected
	partial *[]byte // an incomplete frame, in a buffer from the pool partials
	settled bool    // the peer's first SETTINGS has arrived
	gotEnd  bool    // the latest Receive has brought an END_STREAM
	// received counts the bytes of DATA that no WINDOW_UPDATE for the connection has covered. It is
	// negative if confirmData has granted bytes in advance.
	received int
	spare    int // what is left of spareWindow, the reserve for enlarging the streams' receive windows
	decoder  *hpack.Decoder
	block    headerBlock
	budgets  budgets

	admission admission

	// Sending.
	out           *[]byte // frames to send, in a buffer from the pool outputs; nil while there are none
	frames        uint64  // number of header blocks and DATA frames that the streams have sent
	sent          int     // bytes of out that the caller has sent
	window        int     // bytes of DATA that the peer's connection window still allows
	initialWindow int     // bytes of DATA that the peer allows on a new stream
	shrinkTable   bool    // the peer has set a size for its HPACK table, which the next header block confirms

	streams streamTable // the streams that are open in the protocol's sense
	held    int         // number of streams that the caller has yet to close
	lastID  uint32      // the id of the newest stream
	finalID uint32      // the last stream id in the latest GOAWAY that was sent; initially maxStreamID
	resets  []uint32    // the ids of the latest streams that this end has reset
	ready   []*Stream   // the streams for NextReady to return
	served  int         // how many entries of ready NextReady has processed
	blocked []*Stream   // the streams that wait for a flow control window, or for room in Conn.out

	stage  stage
	timer  timer
	origin time.Time
	now    time.Duration // since origin, as of the latest Receive or Tick; Receive sets it only at the server's end
}

// stage says how far the shutdown of a connection has come.
type stage uint8

const (
	running  stage = iota
	warned         // a first GOAWAY was sent; requests that were on their way are still served
	draining       // no new streams are accepted
	failed         // the connection has failed, or was aborted
)

// NewServer returns the server's end of a connection. onFault is called for each Fault of a request or
// of the connection; it must not call methods of the Conn.
func NewServer(timeouts Timeouts, now time.Time, onFault func(Fault)) *Conn {
	c := new(Conn)
	c.init(now)
	c.onFault = onFault
	c.preface = Preface
	c.timer.Timeouts = timeouts
	c.sendSettings(setting{settingMaxStreams, MaxStreams})
	return c
}

func (c *Conn) init(now time.Time) {
	*c = Conn{
		window: defaultWindow, initialWindow: defaultWindow, spare: spareWindow,
		finalID: maxStreamID, budgets: fullBudgets(), origin: now,
	}
	c.decoder = hpack.NewDecoder(defaultTableSize, c.onField)
	c.decoder.SetMaxStringLength(maxHeaderList)
}

// Output returns the bytes to send to the peer. They are valid until the next call of another
// method, but later results begin with the same bytes until Sent is called.
func (c *Conn) Output() []byte {
	if c.out == nil {
		return nil
	}
	return (*c.out)[c.sent:]
}

// Sent notes that the first n bytes of the Output were sent.
func (c *Conn) Sent(n int) {
	if n == 0 {
		return
	}
	wasFull := c.outputRoom() <= 0
	c.sent += n
	if c.sent == len(*c.out) {
		*c.out = (*c.out)[:0]
		outputs.Put(c.out)
		c.out = nil
		c.sent = 0
	} else if c.sent >= maxOutput {
		*c.out, c.sent = (*c.out)[:copy(*c.out, c.Output())], 0
	}
	if wasFull && c.outputRoom() > 0 {
		c.unblock()
	}
}

// Buffered returns the size of the buffers that hold output and incomplete input, without the streams'
// own buffers.
func (c *Conn) Buffered() (bytes int) {
	if c.out != nil {
		bytes += cap(*c.out)
	}
	if c.partial != nil {
		bytes += cap(*c.partial)
	}
	if c.block.open {
		bytes += cap(c.block.lines) + cap(c.block.cookie)
	}
	return bytes
}

// outputs holds the output buffers, so that an idle connection needs none.
var outputs = sync.Pool{New: func() any { return new([]byte) }}

// output returns the buffer to append frames to.
func (c *Conn) output() *[]byte {
	if c.out == nil {
		c.out = outputs.Get().(*[]byte)
	}
	return c.out
}

// outputRoom returns how much more the streams may add to the output.
func (c *Conn) outputRoom() int { return maxOutput - len(c.Output()) }

// WantsInput reports whether Receive may be called. It is false while too much output is unsent, as
// when the peer does not read the replies to its own frames.
func (c *Conn) WantsInput() bool { return c.outputRoom() > -2*maxOutput }

// freeStreams holds closed server-side streams for reuse.
var freeStreams = sync.Pool{New: func() any { return new(Stream) }}

// NextReady returns a stream that is new, or on which Read or Write may now succeed or fail. It
// returns nil if there is none, and always at the client's end.
func (c *Conn) NextReady() (next *Stream) {
	for next == nil && c.served < len(c.ready) {
		s := c.ready[c.served]
		c.ready[c.served], s.isReady = nil, false
		c.served++
		if !s.seen && s.err != nil {
			s.Close() // the stream was reset before any work was done for it
		}
		if !s.closed {
			s.seen = true
			next = s
		} else if !s.isOpen { // the stream has left c.streams, so this was the last reference
			s.Owner = nil
			s.conn = nil
			freeStreams.Put(s)
		}
	}
	if c.served == len(c.ready) {
		c.ready = c.ready[:0]
		c.served = 0
	} else if c.served > maxHeld {
		c.ready = slices.Delete(c.ready, 0, c.served)
		c.served = 0
	}
	return next
}

// Ready returns an upper bound on the number of streams that NextReady would return now.
func (c *Conn) Ready() int { return len(c.ready) - c.served }

func (c *Conn) markReady(s *Stream) {
	if !s.isReady && !s.closed && !s.isDelayed && !c.isClient {
		s.isReady, c.ready = true, append(c.ready, s)
	}
}

// unblock lets the blocked streams try again. The stream that has waited longest since its last frame
// goes first, because one stream may use up all the window or output room that has become available.
func (c *Conn) unblock() {
	slices.SortFunc(c.blocked, func(a, b *Stream) int { return cmp.Compare(a.out.lastFrame, b.out.lastFrame) })
	for _, s := range c.blocked {
		s.isBlocked = false
		c.markReady(s)
	}
	clear(c.blocked)
	c.blocked = c.blocked[:0]
}

// Idle reports whether no request is in progress.
func (c *Conn) Idle() bool { return len(c.streams) == 0 }

// Begun reports whether the connection has had a stream.
func (c *Conn) Begun() bool { return c.lastID > 0 }

// Shutdown asks the client to send further requests on another connection. Open streams go on.
func (c *Conn) Shutdown() {
	if c.stage == running {
		// Requests may be on their way. The PING shows when the last has arrived (RFC 9113, 6.8).
		c.stage = warned
		c.sendGoAway(maxStreamID, codeNone)
		c.sendFrame(framePing, 0, 0, []byte(shutdownPing))
	}
}

const shutdownPing = "shutdown"

// StopAccepting is Shutdown without waiting for requests that are on their way. The client learns
// that these were not processed.
func (c *Conn) StopAccepting() {
	if c.stage < draining {
		c.stage = draining
		c.sendGoAway(c.lastID, codeNone)
	}
}

// Done reports whether the connection is to be closed, once the Output is sent.
func (c *Conn) Done() bool { return c.stage == failed || (c.stage == draining && c.Idle()) }

// Broken reports whether the connection has ended with an error, or was aborted.
func (c *Conn) Broken() bool { return c.stage == failed }

// Abort ends all streams, because the connection is gone or has failed.
func (c *Conn) Abort() {
	c.stage, c.partial, c.block = failed, nil, headerBlock{}
	for _, s := range c.streams.all() {
		s.cutOff(codeInternal)
	}
}

// fail ends the connection with an error.
func (c *Conn) fail(why Fault, code Code) {
	if c.stage == failed {
		return
	}
	c.report(why)
	if c.isClient {
		c.sendGoAway(0, code)
	} else {
		c.sendGoAway(c.lastID, code)
	}
	c.Abort()
}

func (c *Conn) report(why Fault) {
	if c.onFault != nil {
		c.onFault(why)
	}
}
