// Package http1 parses the requests and responses of a connection (RFC 9112): which part of a head is
// forwarded to the server, where bodies end, and what is refused. The requests that it forwards have
// unambiguous framing: anything that a server might frame differently is a Fault (see bad_request.go).
//
// It accepts the bytes in pieces of any size. It needs no connection, never blocks and avoids
// allocations, so an event loop can use it.
package http1

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// MaxHeadSize bounds a head, and what follows the last chunk of a body.
const MaxHeadSize = 64 << 10

// headScan looks for the end of a head that comes in pieces.
type headScan struct {
	at   int32 // bytes scanned so far
	line int32 // the offset at which the current line of the head begins
}

// find returns the length of the head at the start of b, or 0 if it is incomplete. An illegal byte
// is a fault at once, so that the caller does not wait for the end of something that is not HTTP.
func (s *headScan) find(b []byte) (int, Fault) {
	size := int32(len(b))
	for ; s.at < size; s.at++ {
		s.at += int32(textLength(b[s.at:]))
		if s.at == size {
			break
		}
		switch c := b[s.at]; {
		case c == '\t':
		case c == '\n':
			return 0, FaultLineEnd
		case c != '\r':
			return 0, FaultControl
		case s.at+1 == size && size < MaxHeadSize:
			return 0, FaultNone // the LF after this CR has yet to come
		case s.at+1 >= MaxHeadSize:
			return 0, FaultLarge
		case b[s.at+1] != '\n':
			return 0, FaultLineEnd
		case s.at == s.line:
			return int(s.at) + 2, FaultNone
		default:
			s.at++
			s.line = s.at + 1
		}
	}
	if size >= MaxHeadSize {
		return 0, FaultLarge
	}
	return 0, FaultNone
}

// textLength returns how many bytes precede the first control character in b. It tests eight bytes at a
// time: subtracting a value from every byte of a word sets the high bit of the first byte that is less
// than that value.
func textLength(b []byte) (n int) {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; n+8 <= len(b); n += 8 {
		word := binary.LittleEndian.Uint64(b[n:])
		belowSpace, del := word-' '*ones, (word^0x7f*ones)-ones
		if controls := (belowSpace | del) &^ word & highBits; controls != 0 {
			return n + bits.TrailingZeros64(controls)/8
		}
	}
	for n < len(b) && b[n] >= ' ' && b[n] != 0x7f {
		n++
	}
	return n
}

// Request is what a request's head says about what follows it.
type Request struct {
	length  int64 // the body's size by Content-Length, or that of its chunks so far
	chunked bool
	method  methodKind
	Upgrade bool // the request offers to switch to a protocol that does not carry HTTP

	http10     bool
	idempotent bool // the method is GET, HEAD, OPTIONS, PUT or DELETE
	closes     bool // Connection lists "close"
	expects    bool // the request has Expect, so its body may never follow
	login      bool // the request has NTLM or Negotiate credentials, which hold for the connection
}

// BodySize returns the Content-Length, or the size of the chunks that have been announced so far.
func (r Request) BodySize() int64 { return r.length }

// MaySwitch reports whether the answer may turn the connection to another protocol.
func (r Request) MaySwitch() bool { return r.Upgrade || r.method == connectMethod }

// methodKind classifies methods by how their responses are framed.
type methodKind uint8

const (
	otherMethod   methodKind = iota
	headMethod               // HEAD, whose responses have no body
	connectMethod            // CONNECT, for which a successful response turns the connection into a tunnel
)

// rewrite validates a request head that headScan has found, and appends to out the version that is
// forwarded to the server.
func (h *Rewriter) rewrite(out, head []byte) ([]byte, Request, Fault) {
	line, rest := cutScannedLine(head)
	r := Request{length: noLength}
	target, fault := r.requestLine(line)
	if fault != FaultNone {
		return out, r, fault
	}
	out = append(append(out, line...), crlf...)
	begin := len(out)
	var seen seenFields
	for fields := rest; ; {
		line, fields = cutScannedLine(fields)
		if len(line) == 0 {
			break
		}
		field, fault := fieldOf(line)
		if fault == FaultNone {
			fault = r.addField(field, &seen)
		}
		if fault != FaultNone {
			return out, r, fault
		}
		if h.keepsField(field, &seen) {
			out = append(append(out, line...), crlf...)
		}
	}
	if fault := r.validate(target, &seen); fault != FaultNone {
		return out, r, fault
	}
	if h.Router != nil {
		trusted := h.identify(rest)
		out = h.dropForgedClients(out, begin, trusted, &seen)
	}
	out = h.appendForwarded(out, rest, &seen)
	return append(h.appendRealIP(out), crlf...), r, FaultNone
}

// cutScannedLine cuts off a line and its CRLF. In a head that headScan has accepted, each CR begins a
// CRLF.
func cutScannedLine(b []byte) (line, rest []byte) {
	end := bytes.IndexByte(b, '\r')
	return b[:end], b[end+len(crlf):]
}

var crlf = []byte("\r\n")

// noLength means that there is no Content-Length.
const noLength = -1
