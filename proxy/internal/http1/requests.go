package http1

import (
	"bytes"
	"cmp"
)

// RequestParser parses a client's requests and produces the bytes to forward to the server. It keeps
// none of the input, needs no connection, and avoids allocations.
type RequestParser struct {
	Rewriter
	Request Request // the latest request whose head was read; zero after UnreadHead

	stage  requestStage
	scan   headScan // the search for the end of a head or trailer
	left   int64    // bytes left of the body or chunk
	passed int64    // the bytes of all request bodies that were forwarded so far
}

type requestStage uint8

const (
	atRequest         requestStage = iota // a head is expected, possibly after empty lines
	inRequestBody                         // in a body, of which RequestParser.left bytes remain
	atRequestChunk                        // a chunk-size line is expected
	inRequestChunk                        // in a chunk, of which RequestParser.left bytes remain
	afterRequestChunk                     // the CRLF after a chunk's data is expected
	inRequestTrailer
	requestDone
)

// Event is why Next has returned.
type Event uint8

// The events.
const (
	NeedsMore   Event = iota // there is nothing more to do without more bytes
	HeadRead                 // a head was read: see Request
	BodyFollows              // BodyLeft bytes of body follow, and may be forwarded without a call of Next
	RequestEnd               // all of a request was read
)

const (
	maxChunkLine = 4 << 10   // the size limit of a chunk-size line, in bytes
	maxChunkSize = 1<<31 - 1 // HTTP parsers disagree about larger chunk sizes
)

// Next parses b up to the next event. It appends the bytes to forward to out and returns how much
// of b it consumed; the next call begins with the rest. It must not be called after a fault.
func (p *RequestParser) Next(out, b []byte) (_ []byte, n int, ev Event, f Fault) {
	for {
		rest, size := b[n:], 0
		switch p.stage {
		case atRequest:
			// RFC 9112, 2.2 asks to ignore empty lines before a request, for the sake of old clients.
			for p.scan.at == 0 && bytes.HasPrefix(rest, crlf) {
				rest, n = rest[len(crlf):], n+len(crlf)
			}
			if size, f = p.scan.find(rest); size == 0 {
				return out, n, NeedsMore, f
			}
			rewritten, r, f := p.rewrite(out, rest[:size])
			if f != FaultNone {
				return out, n, NeedsMore, f
			}
			p.Request, p.scan, p.left, p.stage = r, headScan{}, r.length, inRequestBody
			if r.chunked {
				p.stage = atRequestChunk
			}
			return rewritten, n + size, HeadRead, FaultNone
		case inRequestBody, inRequestChunk:
			size = int(min(p.left, int64(len(rest))))
			if p.left > int64(size) {
				p.BodyPassed(int64(size))
				return append(out, rest[:size]...), n + size, BodyFollows, FaultNone
			}
			p.BodyPassed(p.left)
		case atRequestChunk:
			if size, f = p.chunk(rest); size == 0 {
				return out, n, NeedsMore, f
			}
			// Some clients pad the size with spaces, which not every server accepts.
			out = append(append(out, bytes.TrimRight(rest[:size-len(crlf)], " \t")...), crlf...)
			n += size
			continue
		case afterRequestChunk:
			if len(rest) < len(crlf) {
				return out, n, NeedsMore, FaultNone
			}
			if !bytes.HasPrefix(rest, crlf) {
				return out, n, NeedsMore, FaultChunk
			}
			size = len(crlf)
			p.stage = atRequestChunk
		case inRequestTrailer:
			if size, f = p.scan.find(rest); size > 0 {
				f = cmp.Or(checkTrailer(rest[:size]), p.checkEditedTrailer(rest[:size]))
			}
			if size == 0 || f != FaultNone {
				return out, n, NeedsMore, f
			}
			p.scan = headScan{}
			p.stage = requestDone
		case requestDone:
			p.stage = atRequest
			return out, n, RequestEnd, FaultNone
		}
		out, n = append(out, rest[:size]...), n+size
	}
}

// UnreadHead undoes the head that Next has just read; the caller will pass it in again.
func (p *RequestParser) UnreadHead() { *p = RequestParser{Rewriter: p.Rewriter, passed: p.passed} }

// BodyLeft returns how many bytes of the body or chunk may be forwarded without calling Next.
func (p *RequestParser) BodyLeft() int64 { return p.left }

// BodyPassed notes that n bytes of the body or chunk were forwarded. n is at most BodyLeft.
func (p *RequestParser) BodyPassed(n int64) {
	p.passed += n
	p.left -= n
	if p.left > 0 {
		return
	}
	if p.stage == inRequestChunk {
		p.stage = afterRequestChunk
	} else {
		p.stage = requestDone
	}
}

// chunk parses a chunk-size line and returns the line's length, or 0 if it is incomplete or refused.
func (p *RequestParser) chunk(b []byte) (int, Fault) {
	i := bytes.IndexByte(b[:min(len(b), maxChunkLine)], '\n')
	if i < 0 {
		if len(b) >= maxChunkLine {
			return 0, FaultChunk
		}
		return 0, FaultNone
	}
	size, ok := sizeOfChunk(b[:i])
	if !ok {
		return 0, FaultChunk
	}
	p.Request.length += size
	if p.Router != nil && !p.Router.AdmitsBody(p.Request.length) {
		return 0, FaultBodySize
	}
	p.left = size
	p.stage = inRequestChunk
	if size == 0 {
		p.stage = inRequestTrailer
	}
	return i + 1, FaultNone
}

// sizeOfChunk reads the line before a chunk, up to its LF: hexadecimal digits, and
// maybe blanks and extensions.
func sizeOfChunk(line []byte) (int64, bool) {
	line, ok := bytes.CutSuffix(line, []byte("\r"))
	if !ok {
		return 0, false
	}
	digits, extension, _ := bytes.Cut(line, []byte(";"))
	digits = bytes.TrimRight(digits, " \t")
	if len(digits) > 16 {
		return 0, false
	}
	size, ok := parseHex(digits, maxChunkSize)
	if !ok {
		return 0, false
	}
	return size, !bytes.ContainsFunc(extension, func(r rune) bool { return (r < ' ' && r != '\t') || r == 0x7f })
}

// parseHex reads a hexadecimal number that is not larger than most.
func parseHex(digits []byte, most int64) (n int64, ok bool) {
	for _, c := range digits {
		switch c = lower(c); {
		case '0' <= c && c <= '9':
			n = n<<4 | int64(c-'0')
		case 'a' <= c && c <= 'f':
			n = n<<4 | int64(c-'a'+10)
		default:
			return 0, false
		}
		if n > most {
			return 0, false
		}
	}
	return n, len(digits) > 0
}
