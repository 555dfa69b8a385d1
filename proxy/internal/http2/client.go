package http2

import (
	"bytes"
	"slices"
	"time"
)

// The client's end of a connection is for servers that need HTTP/2. Each of its streams takes one
// request with Write, and returns the response with Read. HasRoomFor keeps a request away from a
// connection where it could harm the other requests, or they could harm it.

const (
	// unsentID is the id of a stream whose head has not been written. Ids must rise in the order of the
	// heads, and a head may have to wait. It is above all true ids, so any GOAWAY refuses the stream.
	unsentID = maxStreamID + 1

	// maxSharedHead is the size of the largest head that goes beside other requests, unless the server
	// announces a lower limit. Above it, nginx by default ends the whole connection, and announces nothing.
	maxSharedHead = 8 << 10

	// maxSkippedBlock is the size up to which a server's header block fails only its own stream.
	maxSkippedBlock = 16 << 20

	// Some servers reopen the connection's window only as their handlers read, so one unread upload could
	// keep it shut. A stream with smallBacklog unconfirmed bytes therefore leaves 1/reserveShare of that
	// window to the others.
	smallBacklog = 8 << 10
	reserveShare = 8

	// codeLost marks a stream that has ended without a code from the server. It is never sent.
	codeLost Code = 1<<32 - 1
)

// clientEnd is the part of a Conn that only the client's end needs.
type clientEnd struct {
	secure     bool // the requests' scheme is https
	maxStreams int  // how many streams the server allows, at most MaxStreams
	maxHead    int  // the server's limit for a head, at most maxSharedHead
	peakWindow int  // the largest send window that the connection has had
	lastHead   int  // the size of the newest request's head
	skipped    int  // the size of the largest header block that was skipped; the decoder keeps a buffer of it

	// failures counts the streams that were reset. Each keeps its place among maxStreams for good: its
	// handler may still be running, and servers take many resets for an attack on the connection.
	failures int
}

// NewClient returns the client's end of a connection. secure says whether the connection uses TLS.
func NewClient(secure bool, now time.Time) *Conn {
	c := new(Conn)
	c.init(now)
	c.isClient = true
	c.client = clientEnd{secure: secure, maxStreams: MaxStreams, maxHead: maxSharedHead, peakWindow: defaultWindow}
	c.decoder.SetMaxStringLength(maxSkippedBlock)
	*c.output() = append(*c.output(), Preface...)
	c.sendSettings(setting{settingEnablePush, 0})
	return c
}

// UseReserve makes the streams' receive windows grow from a reserve of that many bytes, which other
// connections may share. A stream gives its part back when it is closed. c must have no stream.
func (c *Conn) UseReserve(bytes *int) { c.spare = bytes }

// AwaitsSettings reports whether the server has yet to announce its limits.
func (c *Conn) AwaitsSettings() bool { return !c.settled && c.stage == running }

// HasRoomFor reports whether a request with this HTTP/1.1 head can begin beside those in progress.
func (c *Conn) HasRoomFor(head []byte) bool {
	return c.hasRoom() && max(c.client.lastHead, headSize(head)) <= c.client.maxHead
}

// OldestAge returns for how long the first of the requests in progress has lasted, or 0 if there is none.
func (c *Conn) OldestAge(now time.Time) time.Duration {
	if len(c.streams) == 0 {
		return 0
	}
	return now.Sub(c.origin) - c.streams[0].arrived
}

// Reusable reports whether the connection has no request in progress, and the earlier requests have
// left nothing that could harm the next one.
func (c *Conn) Reusable() bool {
	return c.held == 0 && c.client.failures == 0 && c.client.skipped == 0 && c.hasRoom()
}

func (c *Conn) hasRoom() bool {
	return c.settled &&
		c.stage == running &&
		c.lastID < maxStreamID-2*MaxStreams &&
		len(c.streams)+c.client.failures < c.client.maxStreams &&
		c.window-c.reserve() >= maxFrameSize &&
		c.outputRoom() > 0 &&
		!slices.ContainsFunc(c.streams, (*Stream).isUnread)
}

// isUnread reports whether half of the stream's window waits to be read. The server may then hold much more
// of the response, and Node.js refuses new streams on a connection that holds 10 MB.
func (s *Stream) isUnread() bool { return s.in.body.used >= s.in.size/2 }

// headSize returns an upper bound on the size of an HTTP/1.1 head as a header block. RFC 9113, 6.5.2
// adds 32 bytes for each field, and the request line becomes three fields.
func headSize(head []byte) int { return len(head) + 32*(bytes.Count(head, []byte{'\n'})+2) }

// reserve returns the part of the connection's send window that streams with a backlog leave to the
// others. It follows the streams' window too, since servers that adapt their windows lower both.
func (c *Conn) reserve() int { return min(c.client.peakWindow, c.initialWindow) / reserveShare }

// sharedWindow returns how much of the connection's send window s may use beside other streams.
func (s *Stream) sharedWindow() int {
	c := s.conn
	backlog := c.initialWindow - s.out.window
	return max(c.window-c.reserve(), min(c.window, smallBacklog-backlog))
}

// Open returns the stream for a new request, which begins with head. The caller must write the whole
// request, including head, and close the stream.
func (c *Conn) Open(owner any, head []byte, now time.Time) *Stream {
	c.advance(now)
	s := freeStreams.Get().(*Stream)
	c.open(s, unsentID)
	s.arrived = c.now
	c.client.lastHead = headSize(head)
	s.Owner = owner
	s.seen = true
	s.isGRPC = true
	s.out.decoder.IsRequest = true
	if c.stage != running {
		s.fail(codeRefused)
	}
	return s
}

// assignID gives s the next id, and moves it ahead of the streams that have none.
func (c *Conn) assignID(s *Stream) {
	first := len(c.streams) - 1
	for first > 0 && c.streams[first-1].id == unsentID {
		first--
	}
	at := first + slices.Index(c.streams[first:], s)
	c.streams[at], c.streams[first] = c.streams[first], s
	c.lastID = (c.lastID + 1) | 1
	s.id = c.lastID
}

// Abandon ends a request as if its connection were lost, and leaves the other requests alone.
func (s *Stream) Abandon() {
	s.Reset(codeInternal)
	s.code = codeLost
}

// ResetCode returns the error code of a request, and whether it has failed with one. That is not so if
// it was abandoned, or has lost its connection.
func (s *Stream) ResetCode() (Code, bool) { return s.code, s.err != nil && s.code != codeLost }

// Refused reports whether the server has promised that it has not processed the request.
func (s *Stream) Refused() bool { return s.err != nil && s.code == codeRefused }

// AwaitsResponse reports whether the server may still act on the request, since it has not ended its response.
func (s *Stream) AwaitsResponse() bool { return s.isOpen && !s.in.ended }
