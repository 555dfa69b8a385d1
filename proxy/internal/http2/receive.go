package http2

import (
	"encoding/binary"
	"slices"
	"sync"
	"time"
)

// Receive consumes bytes from the peer, in pieces of any size.
func (c *Conn) Receive(in []byte, now time.Time) {
	if !c.isClient { // budgets and timeouts apply only to a peer that is a client
		c.advance(now)
	}
	c.gotEnd = false
	if n := min(len(c.preface), len(in)); n > 0 {
		if string(in[:n]) != c.preface[:n] {
			c.fail(FaultProtocol, codeProtocol)
		}
		c.preface, in = c.preface[n:], in[n:]
	}
	for len(in) > 0 && c.stage != failed {
		if size := frameSize(in); c.partial == nil && size <= min(len(in), frameHeaderSize+maxFrameSize) {
			c.receiveFrame(in[:size])
			in = in[size:]
		} else {
			in = c.receivePiece(in)
		}
	}
}

// AwaitsMore reports whether the latest Receive has neither completed a message nor left output, so
// that this end might stay silent until the peer sends more.
func (c *Conn) AwaitsMore() bool { return !c.gotEnd && len(c.Output()) == 0 }

// frameSize returns the size of the frame at the start of b, as far as b shows it.
func frameSize(b []byte) int {
	if len(b) < frameHeaderSize {
		return frameHeaderSize
	}
	return frameHeaderSize + payloadSize(b)
}

// partials holds buffers for frames that arrive in pieces, as most of an upload's do.
var partials = sync.Pool{New: func() any { return new([]byte) }}

// receivePiece adds the start of in to the incomplete frame, and returns the rest.
func (c *Conn) receivePiece(in []byte) []byte {
	if c.partial == nil {
		c.partial = partials.Get().(*[]byte)
	}
	p := c.partial
	n := min(frameSize(*p)-len(*p), len(in))
	*p = append(*p, in[:n]...)
	switch size := frameSize(*p); {
	case size > frameHeaderSize+maxFrameSize:
		c.fail(FaultProtocol, codeFrameSize)
	case size == len(*p):
		c.receiveFrame(*p)
		c.partial, *p = nil, (*p)[:0]
		partials.Put(p)
	}
	return in[n:]
}

func (c *Conn) receiveFrame(whole []byte) {
	if code := c.onFrame(parseFrame(whole)); code != codeNone {
		c.fail(FaultProtocol, code)
	}
}

// onFrame returns the code of a connection error, or codeNone.
func (c *Conn) onFrame(f frame) Code {
	switch {
	case !c.settled && f.kind != frameSettings, c.block.open != (f.kind == frameContinuation):
		return codeProtocol
	case f.kind > frameContinuation: // an extension
		c.spend(&c.budgets.empty)
		return codeNone
	}
	if rule := frameRules[f.kind]; (rule.onStream && f.stream == 0) ||
		(rule.onConn && f.stream != 0) ||
		(rule.notIdle && c.isIdle(f.stream)) {
		return codeProtocol
	} else if rule.size != 0 && len(f.payload) != rule.size {
		return codeFrameSize
	}
	if (f.kind == frameData || f.kind == frameHeaders) && f.flags&flagEndStream != 0 {
		c.gotEnd = true
	}
	switch f.kind {
	case frameData:
		return c.onData(f)
	case frameHeaders:
		return c.onHeaders(f)
	case frameContinuation:
		return c.onFragment(f, f.payload)
	case frameReset:
		c.onReset(f)
	case frameSettings:
		return c.onSettings(f)
	case framePing:
		c.onPing(f)
	case frameGoAway:
		return c.onGoAway(f)
	case frameWindowUpdate:
		return c.onWindowUpdate(f)
	case framePriority: // deprecated, so only validated
		c.spend(&c.budgets.empty)
		if uint31(f.payload) == f.stream {
			return codeProtocol
		}
	case framePushPromise:
		return codeProtocol
	}
	return codeNone
}

// isIdle reports whether a stream is in the state "idle" (RFC 9113, 5.1). Without server push, a stream
// with an even id stays in that state.
func (c *Conn) isIdle(id uint32) bool { return id > c.lastID || (id != 0 && id%2 == 0) }

// frameRules say where each kind of frame is allowed, and its size if that is fixed.
var frameRules = [...]struct {
	onStream, onConn, notIdle bool
	size                      int
}{
	frameData:         {onStream: true, notIdle: true},
	frameHeaders:      {onStream: true},
	framePriority:     {onStream: true, size: 5},
	frameReset:        {onStream: true, notIdle: true, size: 4},
	frameSettings:     {onConn: true},
	framePing:         {onConn: true, size: 8},
	frameGoAway:       {onConn: true},
	frameWindowUpdate: {notIdle: true, size: 4},
	frameContinuation: {onStream: true},
}

func (c *Conn) onData(f frame) Code {
	data, ok := f.unpadded()
	if !ok {
		return codeProtocol
	}
	c.received += len(f.payload)
	if c.received >= connWindow/2 {
		c.confirmData()
	}
	end := f.flags&flagEndStream != 0
	s := c.streams.get(f.stream)
	if end && s != nil && s.out.ended && !c.isClient {
		c.confirmData() // curl 7.88 notices that it has closed a stream only when another frame arrives
	}
	switch {
	case s == nil && c.isIgnored(f.stream):
		if len(data) > 0 && len(f.payload) <= c.budgets.lateData {
			c.budgets.lateData -= len(f.payload)
		} else {
			c.spend(&c.budgets.empty)
		}
	case s == nil:
		c.sendReset(f.stream, codeStreamClosed, 0)
		c.spend(&c.budgets.resets)
	case s.closed:
		s.linger(len(f.payload), end)
		if len(data) == 0 {
			c.spend(&c.budgets.empty)
		}
	case s.in.ended:
		s.reject(codeStreamClosed)
	case len(f.payload) > s.in.window:
		s.reject(codeFlowControl)
	case len(data) == 0 && !end:
		s.receiveData(nil, len(f.payload), false)
		c.spend(&c.budgets.empty)
	default:
		c.budgets.reward()
		s.receiveData(data, len(f.payload), end)
	}
	return codeNone
}

// confirmData gives the peer back what it has used of the connection's window. An update cannot be
// empty, so it grants one byte in advance if nothing was used.
func (c *Conn) confirmData() {
	n := max(c.received, 1)
	c.sendNumbers(frameWindowUpdate, 0, uint32(n))
	c.received -= n
}

// isIgnored reports whether frames for the closed stream id are ignored instead of treated as errors,
// because the peer may have sent them before it learned that this end has closed the stream.
func (c *Conn) isIgnored(id uint32) bool { return c.isClient || slices.Contains(c.resets, id) }

// sendReset sends RST_STREAM. window is how many bytes of DATA the peer may already have sent on the
// stream; they are added to the allowance for late data.
func (c *Conn) sendReset(id uint32, code Code, window int) {
	c.budgets.lateData = min(c.budgets.lateData+window, maxLateData)
	if len(c.resets) == maxHeld {
		c.resets = slices.Delete(c.resets, 0, 1)
	}
	c.resets = append(c.resets, id)
	c.sendNumbers(frameReset, id, uint32(code))
}

func (c *Conn) onReset(f frame) {
	s := c.streams.get(f.stream)
	if s == nil {
		// The peer now knows that the stream is closed, so its later frames are no longer ignored.
		c.resets = slices.DeleteFunc(c.resets, func(id uint32) bool { return id == f.stream })
		c.spend(&c.budgets.empty)
		return
	}
	if code := Code(binary.BigEndian.Uint32(f.payload)); c.isClient {
		s.cutOff(code)
	} else {
		s.cancel(code)
	}
}

func (c *Conn) onSettings(f frame) Code {
	if len(f.payload)%settingSize != 0 || (f.flags&flagAck != 0 && len(f.payload) > 0) {
		return codeFrameSize
	}
	c.spend(&c.budgets.control)
	if f.flags&flagAck != 0 || c.stage == failed {
		return codeNone
	}
	initial := c.initialWindow
	for b := range slices.Chunk(f.payload, settingSize) {
		switch id, value := binary.BigEndian.Uint16(b), binary.BigEndian.Uint32(b[2:]); {
		case id == settingEnablePush && value > 1, id == settingMaxFrameSize && (value < maxFrameSize || value >= 1<<24):
			return codeProtocol
		case id == settingInitialWindow && value > maxWindow:
			return codeFlowControl
		case id == settingInitialWindow:
			initial = int(value)
		case id == settingTableSize:
			c.shrinkTable = true
		}
	}
	for _, s := range c.streams.all() {
		if !addToWindow(&s.out.window, initial-c.initialWindow) {
			return codeFlowControl
		}
	}
	c.settled = true
	c.initialWindow = initial
	c.sendFrame(frameSettings, flagAck, 0, nil)
	c.unblock()
	return codeNone
}

// addToWindow adds n to a flow-control window. If that would exceed maxWindow, it changes nothing and
// reports false.
func addToWindow(window *int, n int) bool {
	if int64(*window)+int64(n) > maxWindow {
		return false
	}
	*window += n
	return true
}

func (c *Conn) onPing(f frame) {
	c.spend(&c.budgets.control)
	switch {
	case c.stage == failed:
	case f.flags&flagAck == 0:
		c.sendFrame(framePing, flagAck, 0, f.payload)
	case c.stage == warned && string(f.payload) == shutdownPing:
		c.StopAccepting()
	}
}

func (c *Conn) onGoAway(f frame) Code {
	if len(f.payload) < 8 {
		return codeFrameSize
	}
	if !c.isClient { // a client's GOAWAY concerns only streams that the server would open
		c.spend(&c.budgets.control)
		return codeNone
	}
	c.stage = draining
	for _, s := range c.streams.all() {
		if s.id > uint31(f.payload) {
			s.fail(codeRefused)
		}
	}
	return codeNone
}

func (c *Conn) onWindowUpdate(f frame) Code {
	if c.budgets.updates > 0 {
		c.budgets.updates--
	} else {
		c.spend(&c.budgets.empty)
	}
	n := int(uint31(f.payload))
	switch s := c.streams.get(f.stream); {
	case n == 0:
		return codeProtocol
	case f.stream == 0:
		wasShut := c.window <= 0
		if !addToWindow(&c.window, n) {
			return codeFlowControl
		}
		if wasShut {
			c.unblock()
		}
	case s == nil:
	case !addToWindow(&s.out.window, n):
		s.reject(codeFlowControl)
	case s.isBlocked:
		c.markReady(s)
	}
	return codeNone
}
