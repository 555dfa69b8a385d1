package proxy

import (
	"container/list"
	"time"

	"pen/proxy/internal/http1"
	"pen/proxy/internal/proxyproto"
	"pen/state"
)

// httpState is the HTTP/1 state of a connection in a loop. It is dropped when the connection
// switches to another protocol.
type httpState struct {
	entry     *frontend // the service that accepted the client
	requests  http1.RequestParser
	responses http1.ResponseParser
	addrs     proxyproto.Addrs // the client's addresses, from a PROXY header if any
	unparsed  *pendingData     // client input: a partial head, or see heldBack

	pending      []http1.Request // requests awaiting a response, oldest first
	pendingArray [4]http1.Request

	headBegan time.Duration // start of the wait for a head, or time of a fault, since engine.origin; 0: none
	slow      *list.Element // entry in the service's readingHead, once the head is slow

	unsent     [2]string // head and body of pen's own response, see sendLastAnswer
	firstHead  [2]uint32 // start and end of the first head in the client's pending data
	discarded  uint32    // bytes of the current discardStep
	discardEnd tick      // end of the lingering close; 0: it has not begun
	fault      http1.Fault

	begun      bool // the client has sent a head
	incomplete bool // a request is only partly forwarded
	maySwitch  bool // a pending request may switch protocols
	rerouted   bool // the held-back request is for another service or server, see reroute
	switched   bool // the protocol has been switched
	unsure     bool // response boundaries are no longer known
	ended      bool // the server sends no more responses
	rejected   bool // the fault is counted
}

// httpStates holds the HTTP state of a loop's connections, indexed like the slab.
type httpStates struct {
	parts []*[chunkSize]httpState
}

// at returns the state of a connection that speaksHTTP.
func (s *httpStates) at(index int32) *httpState {
	return &s.parts[index/chunkSize][index%chunkSize]
}

// openHTTP starts parsing the client's stream as HTTP requests.
func (l *loop) openHTTP(c *conn, settings *state.HTTP, addrs proxyproto.Addrs) *httpState {
	s := &l.http
	for int(c.index/chunkSize) >= len(s.parts) {
		s.parts = append(s.parts, nil)
	}
	if part := &s.parts[c.index/chunkSize]; *part == nil {
		*part = new([chunkSize]httpState)
	}
	h := s.at(c.index)
	h.requests.Rewriter = http1.Rewriter{Mode: settings.Forwarded, Client: c.client, Secure: c.half[clientSide].is(speaksTLS)}
	h.responses.Pending = h
	h.entry, h.pending, h.addrs = c.frontend, h.pendingArray[:0], addrs
	c.half[clientSide].flags |= speaksHTTP
	return h
}

// closeHTTP frees the HTTP state of c.
func (l *loop) closeHTTP(c *conn) {
	h := l.http.at(c.index)
	h.headDone(c.frontend)
	if h.unparsed != nil {
		l.pool.release(h.unparsed)
	}
	*h = httpState{}
	c.half[clientSide].flags &^= speaksHTTP | heldBack
}

// Oldest returns the request whose answer comes next.
func (h *httpState) Oldest() (http1.Request, bool) {
	if len(h.pending) == 0 {
		return http1.Request{}, false
	}
	return h.pending[0], true
}

// Pop takes out the oldest request.
func (h *httpState) Pop(switched bool) {
	h.pending = h.pending[:copy(h.pending, h.pending[1:])]
	h.switched = switched
	h.maySwitch = h.maySwitch && len(h.pending) > 0
}

// GiveUp notes that response boundaries can no longer be found.
func (h *httpState) GiveUp() { h.unsure, h.maySwitch, h.pending = true, false, h.pending[:0] }

// restart makes the client's next request a first one, for a new server.
func (h *httpState) restart(f *frontend) {
	h.headDone(f)
	h.unparsed, h.rerouted, h.begun, h.firstHead = nil, false, false, [2]uint32{}
	h.responses = http1.ResponseParser{Pending: h}
}

// mustWait reports whether parsing of the client's next request has to wait.
func (h *httpState) mustWait() bool {
	return h.fault != http1.FaultNone || h.switched || h.rerouted ||
		!h.incomplete && !h.ended && (h.maySwitch || len(h.pending) >= maxPipelined)
}

// awaitRequest makes c wait for its first request; early is what has been read of it already. No
// server is contacted until the head is complete.
func (l *loop) awaitRequest(c *conn, settings *state.HTTP, addrs proxyproto.Addrs, early []byte) {
	if why, refused := c.frontend.refusesAtAccept(c.client); refused {
		l.closeWithCause(c, why)
		return
	}
	h, d := l.openHTTP(c, settings, addrs), &c.half[clientSide]
	c.phase, c.lastActive = phaseRequest, l.tick
	h.headBegan = l.sinceOrigin()
	if len(early) > 0 {
		d.read, d.flags = uint64(len(early)), d.flags|spoke
		l.dispatchFirstRequest(c, h, early)
	}
	if c.phase == phaseRequest {
		d.flags |= readable
		l.readFirstRequest(c)
	}
	if c.phase == phaseRequest {
		l.wheel.add(&l.conns, c, l.deadline(c))
	}
}

// readFirstRequest reads the available part of c's first request.
func (l *loop) readFirstRequest(c *conn) {
	h, d := l.http.at(c.index), &c.half[clientSide]
	for c.phase == phaseRequest && d.flags&(readable|readEnded) == readable {
		if in := l.readRequests(c, h); len(in) > 0 {
			if h.headBegan == 0 {
				l.resumeRequests(c, h)
			}
			l.dispatchFirstRequest(c, h, in)
		}
	}
	if c.phase == phaseRequest && d.is(readEnded) {
		l.sendCloseNotify(c)
		l.close(c)
	}
}

// dispatchFirstRequest parses in and, once the first head is complete, routes c and selects a
// server.
func (l *loop) dispatchFirstRequest(c *conn, h *httpState, in []byte) {
	f, d := c.frontend, &c.half[clientSide]
	out := l.parseRequests(c, h, in)
	if !h.begun {
		if h.fault != http1.FaultNone {
			f.logHint(expectsHTTP, c.client, httpHint(h.fault, in))
			l.rejectRequest(c, h)
		}
		return
	}
	f.protocolHints[expectsHTTP].markValid()
	l.wheel.remove(&l.conns, c)
	c.phase = phaseConnecting
	if !l.routeRequest(c, h, out[:h.firstHead[1]]) {
		return
	}
	f = c.frontend
	c.selection = f.backend.Select(c.client, h.addrs.Client.Port(), l.stateTime)
	if f.sendsProxyHeader() {
		header := l.appendProxyHeader(l.buf[:0], c, &h.addrs, tlsFields(l.clientTLS(c)))
		h.firstHead[0] += uint32(len(header))
		h.firstHead[1] += uint32(len(header))
		out = append(header, out...)
	}
	d.pending = l.pool.store(out)
	l.connectNext(c)
}

// reportFirstRequest passes the buffered first head to the OnRequest hook, without any PROXY
// header.
func (l *loop) reportFirstRequest(c *conn) {
	at := l.http.at(c.index).firstHead
	l.reportRequest(c, c.half[clientSide].pending.data()[at[0]:at[1]])
}
