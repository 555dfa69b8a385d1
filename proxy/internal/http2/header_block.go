package http2

import (
	"strconv"
	"strings"

	"golang.org/x/net/http2/hpack"

	"pen/proxy/internal/http1"
)

// headerBlock is a head or trailer while it is being received and translated to HTTP/1.1. A field that
// could end a line or change the framing in the translation, such as a value with CR or
// Transfer-Encoding, makes the block malformed. So does a field that HTTP/2 forbids, such as one with
// an upper-case name. Package http1 makes further checks when it parses the result.
type headerBlock struct {
	open          bool // CONTINUATION frames follow
	stream        uint32
	endsStream    bool
	continuations int
	size          int // the header block's decoded size, as RFC 9113, 6.5.2 counts it

	malformed bool
	pseudo    [pseudoFields]string
	hasPseudo [pseudoFields]bool
	regular   bool   // the header block has had a field other than a pseudo-header
	lines     []byte // the regular fields as HTTP/1.1 lines, except cookie, content-length and a host equal to :authority
	cookie    []byte // the values of all cookie fields, joined
	hasHost   bool
	length    int64 // the value of content-length; negative: none
	isGRPC    bool
}

const (
	pseudoMethod = iota
	pseudoScheme
	pseudoAuthority
	pseudoPath
	pseudoStatus
	pseudoFields
)

var pseudoNames = [pseudoFields]string{":method", ":scheme", ":authority", ":path", ":status"}

func (c *Conn) onHeaders(f frame) Code {
	fragment, ok := f.unpadded()
	if !ok || f.stream%2 == 0 || (c.isClient && f.stream > c.lastID) {
		return codeProtocol
	}
	if f.flags&flagPriority != 0 {
		if len(fragment) < 5 || uint31(fragment) == f.stream {
			return codeProtocol
		}
		fragment = fragment[5:]
	}
	c.block = headerBlock{
		stream:     f.stream,
		endsStream: f.flags&flagEndStream != 0,
		length:     -1,
		lines:      c.block.lines,
		cookie:     c.block.cookie,
	}
	c.decoder.SetEmitEnabled(true)
	return c.onFragment(f, fragment)
}

// onFragment decodes a part of a header block. Even a block that will be ignored is decoded, since
// it changes the decoder's table.
func (c *Conn) onFragment(f frame, fragment []byte) Code {
	b := &c.block
	if f.stream != b.stream {
		return codeProtocol
	}
	_, err := c.decoder.Write(fragment)
	b.open = f.flags&flagEndHeaders == 0
	if err == nil && !b.open {
		err = c.decoder.Close()
	}
	b.continuations++
	switch {
	case b.size > maxHeaderList || err == hpack.ErrStringLength: //nolint:errorlint // hpack does not wrap it
		c.fail(FaultHeaderSize, codeCalm)
	case err != nil:
		return codeCompression
	case b.continuations > maxContinuations:
		c.fail(FaultContinuation, codeCalm)
	case !b.open:
		code := c.onBlock(b)
		*b = headerBlock{lines: keepIfSmall(b.lines), cookie: keepIfSmall(b.cookie)}
		return code
	}
	return codeNone
}

// keepIfSmall empties a buffer for the next block. An idle connection does not keep a large buffer.
func keepIfSmall(b []byte) []byte {
	if cap(b) > 2<<10 {
		return nil
	}
	return b[:0]
}

// onField is called by the HPACK decoder for each field of a header block, until the block exceeds
// maxHeaderList.
func (c *Conn) onField(f hpack.HeaderField) {
	b := &c.block
	b.size += int(f.Size())
	if b.size > maxHeaderList {
		c.decoder.SetEmitEnabled(false)
		return
	}
	if strings.HasPrefix(f.Name, ":") {
		b.addPseudo(f.Name, f.Value)
	} else {
		b.addRegular(f.Name, f.Value)
	}
}

func (b *headerBlock) addPseudo(name, value string) {
	for i := range pseudoNames {
		if name == pseudoNames[i] && !b.hasPseudo[i] && !b.regular && !hasByteBelow(value, ' '+1) {
			b.pseudo[i], b.hasPseudo[i] = value, true
			return
		}
	}
	b.malformed = true
}

func (b *headerBlock) addRegular(name, value string) {
	b.regular = true
	if hasByteBelow(value, ' ') && strings.ContainsAny(value, "\x00\r\n") {
		b.malformed = true
		return
	}
	switch name {
	case "cookie": // RFC 9113, 8.2.3
		if len(b.cookie) > 0 {
			b.cookie = append(b.cookie, "; "...)
		}
		b.cookie = append(b.cookie, value...)
		return
	case "content-length":
		n, err := strconv.ParseUint(value, 10, 59)
		b.malformed = b.malformed || err != nil || (b.length >= 0 && b.length != int64(n))
		b.length = int64(n)
		return
	case "host":
		if b.hasPseudo[pseudoAuthority] && value == b.pseudo[pseudoAuthority] {
			return
		}
		b.hasHost = true
	case "content-type":
		b.isGRPC = isGRPC(value)
	}
	at := len(b.lines)
	b.lines = append(append(append(append(b.lines, name...), ": "...), value...), "\r\n"...)
	written, rest := b.lines[at:at+len(name)], b.lines[at+len(name)+2:len(b.lines)-2]
	if !http1.IsToken(written) || !capitalize(written) || http1.IsHopByHop(written, rest) {
		b.malformed = true
	}
}

func hasByteBelow(s string, limit byte) bool {
	for i := range len(s) {
		if s[i] < limit {
			return true
		}
	}
	return false
}

// capitalize spells a field name as is usual in HTTP/1, for servers that depend on that. It reports
// whether the name was in lower case, as HTTP/2 demands.
func capitalize(name []byte) bool {
	for i, c := range name {
		switch {
		case 'A' <= c && c <= 'Z':
			return false
		case 'a' <= c && c <= 'z' && (i == 0 || name[i-1] == '-'):
			name[i] -= 'a' - 'A'
		}
	}
	return true
}

// isGRPC reports whether a content type is that of gRPC. gRPC-Web is not: it works over HTTP/1.1.
func isGRPC(contentType string) bool {
	rest, ok := strings.CutPrefix(contentType, "application/grpc")
	return ok && (rest == "" || rest[0] == '+' || rest[0] == ';')
}

// onBlock handles a complete header block.
func (c *Conn) onBlock(b *headerBlock) Code {
	switch s := c.streams.get(b.stream); {
	case b.stream > c.lastID:
		c.accept(b)
	case s == nil && c.isIgnored(b.stream):
		c.spend(&c.budgets.empty)
	case s == nil:
		return codeStreamClosed
	case s.closed:
		s.retire()
	case s.in.ended:
		s.reject(codeStreamClosed)
	case s.in.begun:
		s.receiveTrailer(b)
	default:
		s.receiveResponse(b)
	}
	return codeNone
}

// accept opens the stream of a new request, or refuses it.
func (c *Conn) accept(b *headerBlock) {
	c.lastID = b.stream
	switch {
	case c.stage == draining:
		c.sendReset(b.stream, codeRefused, defaultWindow)
	case len(c.streams) >= MaxStreams || c.held >= maxHeld:
		c.report(FaultStreams)
		c.sendReset(b.stream, codeRefused, defaultWindow)
	case b.pseudo[pseudoMethod] == "CONNECT" && !b.malformed:
		c.report(FaultTunnel)
		c.sendStatus(b.stream, 501)
		c.sendReset(b.stream, codeNone, defaultWindow)
	case !b.isRequest():
		c.report(FaultMalformed)
		c.sendReset(b.stream, codeProtocol, defaultWindow)
	default:
		c.timer.progress = true
		c.budgets.reward()
		s := freeStreams.Get().(*Stream)
		c.open(s, b.stream)
		c.admit(s, b)
		s.receiveRequest(b)
		return
	}
	c.spend(&c.budgets.resets)
}

// isRequest reports whether b is a well-formed head of a request with a path (RFC 9113, 8.3.1).
func (b *headerBlock) isRequest() bool {
	method, path := b.pseudo[pseudoMethod], b.pseudo[pseudoPath]
	return !b.malformed && method != "" && b.pseudo[pseudoScheme] != "" && !b.hasPseudo[pseudoStatus] &&
		(strings.HasPrefix(path, "/") || (path == "*" && method == "OPTIONS")) && (b.length <= 0 || !b.endsStream)
}

// status returns the status of a well-formed head of a response (RFC 9113, 8.3.2), or else 0.
func (b *headerBlock) status() int {
	text := b.pseudo[pseudoStatus]
	n, _ := strconv.Atoi(text)
	if b.malformed || b.hasPseudo != [pseudoFields]bool{pseudoStatus: true} || len(text) != 3 || n < 100 || n == 101 {
		return 0
	}
	return n
}

// appendFields appends the regular fields, without content-length.
func (b *headerBlock) appendFields(out []byte) []byte {
	out = append(out, b.lines...)
	if len(b.cookie) > 0 {
		out = append(append(append(out, "Cookie: "...), b.cookie...), "\r\n"...)
	}
	return out
}
