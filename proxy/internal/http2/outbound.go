package http2

import (
	"encoding/binary"
	"slices"
	"strconv"

	"pen/proxy/internal/http1"
)

// outbound is the message that a stream sends.
type outbound struct {
	decoder      http1.Decoder
	window       int    // the stream's send window: how many more bytes of DATA the peer accepts
	lastFrame    uint64 // the value of conn.frames after this stream's latest HEADERS or DATA
	begun, ended bool   // begun: the final head was sent; ended: END_STREAM was sent, or cutOff ended the request
	isHEAD       bool   // client's end only: the request's method is HEAD
	secure       bool   // client's end only: the request's scheme is https
}

// Write takes the next bytes of the message to send, as HTTP/1, and returns how many. It discards
// what follows the end of the message.
//
// An error other than ErrWouldBlock and ErrReset says why the message cannot be translated. If the
// stream then CanRespond, another response may be written in its place.
func (s *Stream) Write(b []byte) (n int, _ error) {
	c, d := s.conn, &s.out.decoder
	for n < len(b) && !s.out.ended {
		if s.err != nil {
			return n, s.err
		}
		if c.outputRoom() <= 0 || (d.InBody() && s.sendWindow() <= 0) {
			if !s.isBlocked {
				s.isBlocked, c.blocked = true, append(c.blocked, s)
			}
			return n, ErrWouldBlock
		}
		part, data, size, err := d.Next(b[n:], min(s.sendWindow(), maxFrameSize))
		if err != nil {
			s.Discard()
			if s.out.begun {
				s.Reset(codeInternal)
			}
			return n, err
		}
		n += size
		switch part {
		case http1.PartHead:
			s.sendHead(data)
		case http1.PartBody:
			s.sendData(data, d.Done())
		case http1.PartTrailer:
			s.sendTrailer(data)
		}
	}
	return len(b), nil
}

// Discard forgets the incomplete head that was written so far, so that another response can be written.
func (s *Stream) Discard() {
	s.out.decoder = http1.Decoder{IsRequest: s.conn.isClient, ToHEAD: s.out.decoder.ToHEAD}
}

// CloseWrite notes that the sender of the message has closed its connection. That ends a body without a
// length, and resets the stream if any other kind of message is incomplete.
func (s *Stream) CloseWrite() {
	switch {
	case s.err != nil || s.out.ended:
	case s.out.decoder.EndsAtClose():
		s.sendData(nil, true)
	default:
		s.Reset(codeInternal)
	}
}

// HasWindow reports whether the stream's own send window is open. The connection's window may still be
// closed.
func (s *Stream) HasWindow() bool { return s.out.window > 0 }

func (s *Stream) sendWindow() int { return min(s.out.window, s.conn.window) }

func (s *Stream) sendHead(fields []byte) {
	c, d := s.conn, &s.out.decoder
	b, start := c.beginBlock()
	if d.IsRequest {
		scheme := byte(indexHTTP)
		if s.out.secure {
			scheme = indexHTTPS
		}
		b = appendNamed(append(b, indexed|scheme), indexMethod, d.Method)
		b = appendNamed(appendNamed(b, indexPath, d.Target), indexAuthority, d.Host)
		s.out.isHEAD = string(d.Method) == "HEAD"
	} else {
		b = appendStatus(b, d.Status)
	}
	b = appendFields(b, d, fields)
	// A gRPC error is a head alone, which clients read as a trailer, so it gets no content-length of 0.
	if (d.Length > 0 && d.Status != 204) || (d.Length == 0 && !s.isGRPC && d.Status != 204) {
		var digits [20]byte
		b = appendNamed(b, indexContentLength, strconv.AppendInt(digits[:0], d.Length, 10))
	}
	c.endBlock(b, start, s.id, d.Done())
	s.out.begun = d.Status/100 != 1
	s.sent(d.Done(), true)
}

func (s *Stream) sendData(data []byte, end bool) {
	var flags uint8
	if end {
		flags = flagEndStream
	}
	// A DATA frame under 1 KiB that uses up the send window earns the client no tokens. So a client
	// that opens its window by a few bytes at a time exhausts its budget for WINDOW_UPDATE frames.
	useful := len(data) < s.sendWindow() || len(data) >= 1<<10
	if useful {
		s.conn.budgets.expectUpdates(len(data))
	}
	s.conn.sendFrame(frameData, flags, s.id, data)
	s.out.window -= len(data)
	s.conn.window -= len(data)
	s.sent(end, useful)
}

func (s *Stream) sendTrailer(fields []byte) {
	for range s.out.decoder.EndToEnd(fields) {
		b, start := s.conn.beginBlock()
		s.conn.endBlock(appendFields(b, &s.out.decoder, fields), start, s.id, true)
		s.sent(true, true)
		return
	}
	s.sendData(nil, true) // end with empty DATA: some clients refuse an empty trailer block
}

// sent records that the stream has sent a HEADERS or DATA frame. end says that the frame ends the
// message, and useful that it earns the peer tokens for its budgets.
func (s *Stream) sent(end, useful bool) {
	s.conn.frames++
	s.out.lastFrame = s.conn.frames
	s.waits = false
	s.conn.timer.progress = true
	if useful {
		s.conn.budgets.reward()
	}
	s.out.ended = end
	s.retireIfEnded()
}

// sendStatus sends a response that has only a status.
func (c *Conn) sendStatus(stream uint32, status int) {
	b, start := c.beginBlock()
	c.endBlock(appendStatus(b, status), start, stream, true)
}

// Header blocks are encoded without the dynamic table and without Huffman codes (RFC 7541). That
// costs some bytes, but no memory per connection, and no allocation or lookup per field.

// Entries of the static table, and the bits that mark a representation.
const (
	indexAuthority     = 1
	indexMethod        = 2
	indexPath          = 4
	indexHTTP          = 6
	indexHTTPS         = 7
	indexStatus200     = 8
	indexContentLength = 28

	indexed        = 0x80
	tableSizeZero  = 0x20
	literalNewName = 0x00
)

// beginBlock returns the output with room for a frame header, and the offset of that header.
func (c *Conn) beginBlock() (b []byte, start int) {
	b = *c.output()
	start = len(b)
	if b = append(b, make([]byte, frameHeaderSize)...); c.shrinkTable {
		b = append(b, tableSizeZero)
		c.shrinkTable = false
	}
	return b, start
}

// endBlock completes the header block that beginBlock began at b[start:], splitting it into as many
// frames as it needs, and makes b the connection's output.
func (c *Conn) endBlock(b []byte, start int, stream uint32, endStream bool) {
	kind, flags := frameHeaders, uint8(0)
	if endStream {
		flags = flagEndStream
	}
	for {
		size := len(b) - start - frameHeaderSize
		if size <= maxFrameSize {
			appendFrameHeader(b[:start], size, kind, flags|flagEndHeaders, stream)
			*c.out = b
			return
		}
		appendFrameHeader(b[:start], maxFrameSize, kind, flags, stream)
		start += frameHeaderSize + maxFrameSize
		b, kind, flags = slices.Insert(b, start, make([]byte, frameHeaderSize)...), frameContinuation, 0
	}
}

func appendStatus(b []byte, status int) []byte {
	if status == 200 {
		return append(b, indexed|indexStatus200)
	}
	var digits [3]byte
	return appendNamed(b, indexStatus200, strconv.AppendInt(digits[:0], int64(status), 10))
}

func appendFields(b []byte, d *http1.Decoder, fields []byte) []byte {
	for name, value := range d.EndToEnd(fields) {
		b = append(appendInteger(append(b, literalNewName), 7, len(name)), name...)
		written := b[len(b)-len(name):]
		for i, c := range written {
			if 'A' <= c && c <= 'Z' {
				written[i] += 'a' - 'A'
			}
		}
		b = append(appendInteger(b, 7, len(value)), value...)
	}
	return b
}

// appendNamed appends a field whose name is in the static table.
func appendNamed(b []byte, index int, value []byte) []byte {
	return append(appendInteger(appendInteger(b, 4, index), 7, len(value)), value...)
}

// appendInteger appends n as an HPACK integer (RFC 7541, 5.1) with a prefix of the given number of bits.
// The first byte's higher bits are zero.
func appendInteger(b []byte, bits, n int) []byte {
	most := 1<<bits - 1
	if n < most {
		return append(b, byte(n))
	}
	return binary.AppendUvarint(append(b, byte(most)), uint64(n-most))
}
