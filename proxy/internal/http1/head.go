// Package http1 follows the requests and answers of a connection (RFC 9112): what of a head goes on
// to a server, where bodies end, and what is refused. What it passes on has one reading, whoever
// reads it: what some server might read otherwise is a fault.
//
// It is given the bytes as they come, in any pieces. It needs no connection, keeps no goroutine
// waiting and allocates nothing, so that event loops can use it as well as goroutines.
package http1

import "bytes"

// MaxHeadSize bounds a head, and what follows the last chunk of a body.
const MaxHeadSize = 64 << 10

// headScan looks for the end of a head that comes in pieces.
type headScan struct {
	at   int // looked at up to here
	line int // where the present line begins
}

// find returns how long the head is that b begins with, as far as it is there; 0: it
// goes on. What may not be in a head is a fault as soon as it is there, so that
// nobody waits for the end of what is no head.
func (s *headScan) find(b []byte) (int, Fault) {
	for ; s.at < len(b); s.at++ {
		switch c := b[s.at]; {
		case c >= ' ' && c != 0x7f || c == '\t':
		case c == '\n':
			return 0, FaultLineEnd
		case c != '\r':
			return 0, FaultControl
		case s.at+1 == len(b) && len(b) < MaxHeadSize:
			return 0, FaultNone // the other half of the line end has yet to come
		case s.at+1 >= MaxHeadSize:
			return 0, FaultLarge
		case b[s.at+1] != '\n':
			return 0, FaultLineEnd
		case s.at == s.line:
			return s.at + 2, FaultNone
		default:
			s.at++
			s.line = s.at + 1
		}
	}
	if len(b) >= MaxHeadSize {
		return 0, FaultLarge
	}
	return 0, FaultNone
}

// Request is what a request's head says about what follows it.
type Request struct {
	length  int64 // of the body
	chunked bool
	method  methodKind
	Upgrade bool // another protocol is offered
}

// MaySwitch reports whether the answer may turn the connection to another protocol.
func (r *Request) MaySwitch() bool { return r.Upgrade || r.method == connectMethod }

// methodKind is as much as there is to know of a method: which answers it has.
type methodKind uint8

const (
	otherMethod   methodKind = iota
	headMethod               // answers have no body
	connectMethod            // after a success there is no HTTP any more
)

// rewrite appends the head of a request to out as it goes on to the server, and
// tells what it says. The head is one that headScan has found.
func (h *Rewriter) rewrite(out, head []byte) ([]byte, Request, Fault) {
	line, rest, _ := bytes.Cut(head, crlf)
	r := Request{length: noLength}
	target, old, fault := r.requestLine(line)
	if fault != FaultNone {
		return out, r, fault
	}
	out = append(append(out, line...), crlf...)
	var seen seenFields
	for fields := rest; ; {
		line, fields, _ = bytes.Cut(fields, crlf)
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
	if fault := r.validate(target, old, &seen); fault != FaultNone {
		return out, r, fault
	}
	return append(h.appendForwarded(out, rest, &seen), crlf...), r, FaultNone
}

var crlf = []byte("\r\n")

// noLength is the length of a body of which none was said.
const noLength = -1
