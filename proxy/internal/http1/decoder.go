package http1

import (
	"bytes"
	"errors"
	"iter"
	"math"
)

// Decoder splits one HTTP/1 message into its head, body and trailer, for example to send it as HTTP/2.
// The message is a response, or a request that a RequestParser or pen itself has produced.
type Decoder struct {
	// IsRequest says that the message is a request, and ToHEAD that it is the response to a HEAD
	// request. They are set before the first call of Next.
	IsRequest, ToHEAD bool

	// These fields describe the last head. The slices are valid as long as the bytes of that head are.
	Status               int
	Method, Target, Host []byte
	Length               int64 // the value of Content-Length; negative: none, or it does not apply

	stage      decoderStage
	left       int64  // bytes left of the body or chunk
	held       []byte // an incomplete head, trailer or line
	line       int    // length of the incomplete last line in held
	connection []byte // the values of Connection, except a lone "close" or "keep-alive"
}

type decoderStage uint8

const (
	decodeHead decoderStage = iota
	decodeBody
	decodeUntilClose
	decodeChunkSize
	decodeChunk
	decodeChunkEnd
	decodeTrailer
	decodeDone
)

// Part is a part of a message.
type Part uint8

// The parts.
const (
	PartNone    Part = iota // only framing, or the beginning of a head or trailer
	PartHead                // the field lines of a head, which may be that of an interim response
	PartBody                // bytes of the body
	PartTrailer             // the field lines after a chunked body, often none
)

// These errors say why a Decoder cannot parse a message.
var (
	errHeadSize   = errors.New("the head or trailer is larger than 64 KiB")
	errStatusLine = errors.New("there is no valid status line")
	errUpgrade    = errors.New("status 101 answers a request without Upgrade")
	errControl    = errors.New("a field contains a control character")
	errFold       = errors.New("the first field begins with a blank")
	errLength     = errors.New("the Content-Length is invalid or ambiguous")
	errEncoding   = errors.New("the Transfer-Encoding is not a single chunked")
	errChunk      = errors.New("a chunk is malformed")
)

// Next returns the next part of the message in b, and how much of b it consumed. A part of the body
// has at most room bytes. data is valid until b changes. Next must not be called once the message
// is Done, or after an error.
func (d *Decoder) Next(b []byte, room int) (p Part, data []byte, n int, err error) {
	switch d.stage {
	case decodeBody, decodeUntilClose, decodeChunk:
		n = int(min(d.left, int64(len(b)), int64(room)))
		d.left -= int64(n)
		if d.left == 0 && d.stage == decodeChunk {
			d.stage = decodeChunkEnd
		} else if d.left == 0 {
			d.stage = decodeDone
		}
		return PartBody, b[:n], n, nil
	}
	if data, n, err = d.collect(b); data == nil {
		return PartNone, nil, n, err
	}
	switch d.stage {
	case decodeHead:
		if isBlank(data) { // RFC 9112, 2.2
			return PartNone, nil, n, nil
		}
		data, err = d.head(data)
		return PartHead, data, n, err
	case decodeTrailer:
		d.stage = decodeDone
		d.connection = nil
		data, err = unfold(data)
		return PartTrailer, data, n, err
	}
	return PartNone, nil, n, d.chunkLine(data)
}

// Done reports whether the message is complete.
func (d *Decoder) Done() bool { return d.stage == decodeDone }

// InBody reports whether the next byte belongs to the body.
func (d *Decoder) InBody() bool {
	return d.stage == decodeBody || d.stage == decodeUntilClose || d.stage == decodeChunk
}

// EndsAtClose reports whether the body lasts until the sender closes its connection.
func (d *Decoder) EndsAtClose() bool { return d.stage == decodeUntilClose }

// collect returns a whole head, trailer or line of chunked framing, or nil if b ends before it.
func (d *Decoder) collect(b []byte) (text []byte, n int, _ error) {
	oneLine, whole := d.stage == decodeChunkSize || d.stage == decodeChunkEnd, false
	for !whole && n < len(b) {
		i := bytes.IndexByte(b[n:], '\n')
		if i < 0 {
			d.line += len(b) - n
			n = len(b)
			break
		}
		empty := d.line+i == 0 ||
			(d.line == 0 && i == 1 && b[n] == '\r') ||
			(d.line == 1 && i == 0 && d.held[len(d.held)-1] == '\r')
		d.line, n, whole = 0, n+i+1, oneLine || empty
	}
	if len(d.held)+n > MaxHeadSize+maxAddedFields {
		return nil, 0, errHeadSize
	}
	if text = b[:n]; !whole || d.held != nil {
		text = append(d.held, text...)
	}
	d.held = nil
	if !whole {
		d.held = text
		text = nil
	}
	return text, n, nil
}

// maxAddedFields is room for the fields that a Rewriter adds to a head.
const maxAddedFields = 256

func isBlank(line []byte) bool { return line[0] == '\n' || (line[0] == '\r' && line[1] == '\n') }

func (d *Decoder) chunkLine(line []byte) error {
	if d.stage == decodeChunkEnd {
		d.stage = decodeChunkSize
		if !isBlank(line) {
			return errChunk
		}
		return nil
	}
	digits, _, _ := bytes.Cut(line, []byte(";"))
	size, ok := parseHex(trimBlanks(digits), 1<<58)
	if !ok {
		return errChunk
	}
	d.stage = decodeChunk
	d.left = size
	if size == 0 {
		d.stage = decodeTrailer
	}
	return nil
}

// head finds out what follows a head, and returns its field lines.
func (d *Decoder) head(text []byte) (fields []byte, err error) {
	first, fields, _ := bytes.Cut(text, []byte("\n"))
	if d.IsRequest {
		d.Method, first, _ = bytes.Cut(first, space)
		d.Target, _, _ = bytes.Cut(first, space)
	} else {
		d.Status = statusOf(bytes.TrimSuffix(first, []byte("\r")))
		if d.Status == 0 {
			return nil, errStatusLine
		}
	}
	if fields, err = unfold(fields); err != nil {
		return nil, err
	}
	chunked, err := d.framing(fields)
	switch {
	case d.Status == 101:
		return nil, errUpgrade
	case d.Status/100 == 1:
		d.Length = noLength
	case d.ToHEAD || d.Status == 204 || d.Status == 304:
		d.stage = decodeDone
	case err != nil:
		return nil, err
	case chunked:
		d.stage = decodeChunkSize
		d.Length = noLength
	case d.Length > 0:
		d.stage = decodeBody
		d.left = d.Length
	case d.Length == 0 || d.IsRequest:
		d.stage = decodeDone
	default:
		d.stage = decodeUntilClose
		d.left = math.MaxInt64
	}
	return fields, nil
}

// framing reads the fields that describe the message's framing and its connection.
func (d *Decoder) framing(fields []byte) (chunked bool, err error) {
	d.Length = noLength
	d.Host = nil
	d.connection = nil
	for name, value := range fieldLines(fields) {
		switch kindOf(name) {
		case lengthField:
			n, ok := parseLength(value)
			if !ok || (d.Length != noLength && d.Length != n) {
				n, err = noLength, errLength
			}
			d.Length = n
		case encodingField:
			if chunked || !equalFold(value, "chunked") {
				err = errEncoding
			}
			chunked = true
		case hostField:
			d.Host = value
		case connectionField:
			if !equalFold(value, "keep-alive") && !equalFold(value, "close") {
				d.connection = append(append(d.connection, value...), ',')
			}
		}
	}
	return chunked, err
}

// EndToEnd returns the fields of a head or trailer that Next has just returned. It leaves out the
// fields about the framing or the connection (RFC 9110, 7.6.1), fields with invalid names, and a
// request's Host.
func (d *Decoder) EndToEnd(fields []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		for name, value := range fieldLines(fields) {
			k := kindOf(name)
			if k == lengthField ||
				(k == hostField && d.IsRequest) ||
				!isToken(name) ||
				k.isHopByHop(name, value) ||
				d.listed(name) {
				continue
			}
			if !yield(name, value) {
				return
			}
		}
	}
}

// listed reports whether the Connection field names a field.
func (d *Decoder) listed(name []byte) bool {
	for rest := d.connection; len(rest) > 0; {
		var listed []byte
		if listed, rest, _ = bytes.Cut(rest, []byte(",")); bytes.EqualFold(trimOWS(listed), name) {
			return true
		}
	}
	return false
}

// IsHopByHop reports whether a field always concerns only one HTTP/1 connection (RFC 9113, 8.2.2).
func IsHopByHop(name, value []byte) bool { return kindOf(name).isHopByHop(name, value) }

func (k kind) isHopByHop(name, value []byte) bool {
	switch k {
	case connectionField, encodingField, upgradeField:
		return true
	}
	return equalFold(name, "Keep-Alive") ||
		equalFold(name, "Proxy-Connection") ||
		(equalFold(name, "TE") && !equalFold(value, "trailers"))
}

// fieldLines splits lines that may end with a bare LF into names and values.
func fieldLines(lines []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		for line := range bytes.Lines(lines) {
			i := bytes.IndexByte(line, ':')
			if i > 0 && !yield(trimBlanks(line[:i]), trimBlanks(line[i+1:])) {
				return
			}
		}
	}
}

// trimBlanks is like bytes.Trim for blanks and line ends, but avoids building a character set at each
// call.
func trimBlanks(b []byte) []byte {
	for len(b) > 0 && isSpace(b[0]) {
		b = b[1:]
	}
	for len(b) > 0 && isSpace(b[len(b)-1]) {
		b = b[:len(b)-1]
	}
	return b
}

func isSpace(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }

// unfold joins continued lines (RFC 9112, 5.2), in a copy if there are any. It refuses NUL and a
// bare CR, which a recipient might mistake for the end of a field.
func unfold(lines []byte) ([]byte, error) {
	if bytes.IndexByte(lines, 0) >= 0 {
		return nil, errControl
	}
	if lines[0] == ' ' || lines[0] == '\t' { // a ResponseParser would ignore this first field, as a folded line
		return nil, errFold
	}
	joined, copied := lines, false
	for at := 0; at < len(lines); {
		end := at + bytes.IndexByte(lines[at:], '\n')
		if cr := bytes.IndexByte(lines[at:end], '\r'); cr >= 0 && at+cr != end-1 {
			return nil, errControl
		}
		if at = end + 1; at < len(lines) && (lines[at] == ' ' || lines[at] == '\t') {
			if !copied {
				joined, copied = bytes.Clone(lines), true
			}
			joined[end] = ' '
			if end > 0 && joined[end-1] == '\r' {
				joined[end-1] = ' '
			}
		}
	}
	return joined, nil
}

// IsToken reports whether b is a valid method or field name.
func IsToken(b []byte) bool { return isToken(b) }
