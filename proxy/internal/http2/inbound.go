package http2

import (
	"bytes"
	"io"
	"strconv"

	"pen/proxy/internal/http1"
)

// inbound is the message that a stream receives, on its way to Read.
type inbound struct {
	text    []byte // a head or chunk framing, which Read returns first
	body    ring   // received DATA, which Read returns after text, in chunks if the message is chunked
	trailer []byte // the last chunk and the trailer, which Read returns after the body
	chunk   int    // bytes of body that are left to read in the current chunk
	chunked bool
	framing [8]byte  // storage for text when it is chunk framing; fits a chunk of maxStreamWindow
	scratch *scratch // pooled memory that may hold text, body and trailer; nil: none is in use

	begun, ended bool  // begun: the final head was received; ended: END_STREAM was received
	left         int64 // body bytes still due by content-length; negative: no length

	window int // bytes of DATA that the peer may still send on the stream
	size   int // the full receive window: window plus the bytes that are buffered or in freed
	freed  int // bytes that were read, or were padding, and that no WINDOW_UPDATE has returned yet
}

// maxInterim is how many bytes of interim responses may be unread when another head arrives. Flow
// control does not apply to them.
const maxInterim = http1.MaxHeadSize

// headRoom is the buffer space for what the translation to HTTP/1.1 adds to a header block, such as the
// start line and the field that frames the body.
const headRoom = 80

func (s *Stream) receiveRequest(b *headerBlock) {
	method, path, host := b.pseudo[pseudoMethod], b.pseudo[pseudoPath], b.pseudo[pseudoAuthority]
	head := s.in.buffer(len(method) + len(path) + len(host) + len(b.lines) + len(b.cookie) + headRoom)
	head = append(append(append(append(head, method...), ' '), path...), " HTTP/1.1\r\n"...)
	if b.hasPseudo[pseudoAuthority] || !b.hasHost {
		head = append(append(append(head, "Host: "...), host...), "\r\n"...)
	}
	head = b.appendFields(head)
	switch {
	case b.length >= 0:
		head = appendLength(head, b.length)
	case !b.endsStream:
		head = append(head, chunkedField...)
		s.in.chunked = true
	case method == "POST" || method == "PUT" || method == "PATCH": // these methods expect a length (RFC 9110, 8.6)
		head = appendLength(head, 0)
	}
	if head = append(head, "\r\n"...); len(head) > http1.MaxHeadSize {
		head = bytes.Clone(head[:http1.MaxHeadSize]) // the HTTP/1 parser refuses this much as too long
		s.conn.spend(&s.conn.budgets.resets)
	}
	s.isGRPC, s.out.decoder.ToHEAD = b.isGRPC, method == "HEAD"
	s.in.text = head
	s.in.left = b.length
	s.in.begun = true
	s.in.ended = b.endsStream
	s.conn.markReady(s)
}

const chunkedField = "Transfer-Encoding: chunked\r\n"

func appendLength(head []byte, n int64) []byte {
	return append(strconv.AppendInt(append(head, "Content-Length: "...), n, 10), "\r\n"...)
}

// receiveResponse takes the head of a response. A body is passed on in chunks even if its length is
// known, since only a chunked body can have a trailer.
func (s *Stream) receiveResponse(b *headerBlock) {
	status := b.status()
	interim, bodiless := status/100 == 1, s.out.isHEAD || status == 204 || status == 304
	if status == 0 || (b.endsStream && (interim || (b.length > 0 && !bodiless))) || len(s.in.text) > maxInterim {
		s.reject(codeProtocol)
		return
	}
	if s.in.text == nil {
		s.in.text = s.in.buffer(len(b.lines) + len(b.cookie) + headRoom)
	}
	head := append(strconv.AppendInt(append(s.in.text, "HTTP/1.1 "...), int64(status), 10), " \r\n"...)
	head = b.appendFields(head)
	switch {
	case interim:
	case bodiless:
		if b.length >= 0 {
			head = appendLength(head, b.length)
		}
		b.length = 0
	case b.endsStream:
		head = appendLength(head, 0)
	default:
		head = append(head, chunkedField...)
		s.in.chunked = true
	}
	s.in.text, s.in.left, s.in.begun, s.in.ended = append(head, "\r\n"...), b.length, !interim, b.endsStream
	s.retireIfEnded()
}

// receiveData takes the data of a frame that has used size bytes of the window.
func (s *Stream) receiveData(data []byte, size int, end bool) {
	in := &s.in
	if !in.begun || (in.left >= 0 && int64(len(data)) > in.left) {
		s.reject(codeProtocol)
		return
	}
	in.left -= int64(len(data))
	in.window -= size
	if in.body.buf == nil && len(data) > 0 {
		in.body.buf = in.buffer(len(data))[:len(data)]
	}
	in.body.write(data, in.size)
	s.free(size - len(data))
	if end {
		s.receiveEnd(nil)
	}
	s.conn.markReady(s)
}

func (s *Stream) receiveTrailer(b *headerBlock) {
	if b.malformed || !b.endsStream || b.hasPseudo != [pseudoFields]bool{} || b.length >= 0 {
		s.reject(codeProtocol)
		return
	}
	s.receiveEnd(b)
	s.conn.markReady(s)
}

// receiveEnd ends the message. A body with a length cannot have a trailer in HTTP/1.1, so its trailer is
// dropped.
func (s *Stream) receiveEnd(trailer *headerBlock) {
	in := &s.in
	if in.left > 0 && s.out.ended && !s.conn.isClient { // a client that gives up after an early response
		s.fail(codeCancel)
		return
	}
	if in.left > 0 || (trailer != nil && len(trailer.lines)+len(trailer.cookie) > http1.MaxHeadSize) {
		s.reject(codeProtocol)
		return
	}
	in.ended = true
	if in.chunked {
		in.trailer = append(in.buffer(headRoom), "0\r\n"...)
		if trailer != nil {
			in.trailer = trailer.appendFields(in.trailer)
		}
		in.trailer = append(in.trailer, "\r\n"...)
	}
	s.retireIfEnded()
}

// Read returns the next bytes of the received message. It returns io.EOF only when the sent message
// is complete too: to an HTTP/1 peer, an earlier end would mean that the client has left.
func (s *Stream) Read(b []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	n, ofBody := s.in.read(b)
	s.free(ofBody)
	switch {
	case n > 0:
		return n, nil
	case s.in.drained() && s.out.ended:
		return 0, io.EOF
	}
	return 0, ErrWouldBlock
}

func (in *inbound) read(b []byte) (n, ofBody int) {
	for n < len(b) {
		switch {
		case len(in.text) > 0:
			m := copy(b[n:], in.text)
			in.text, n = in.text[m:], n+m
			if len(in.text) == 0 {
				in.text = nil // frees the head
			}
		case in.chunk > 0:
			m := in.body.read(b[n:min(len(b), n+in.chunk)])
			in.chunk, n, ofBody = in.chunk-m, n+m, ofBody+m
			if in.chunk == 0 && in.chunked {
				in.text = append(in.framing[:0], "\r\n"...)
			}
		case in.body.used > 0:
			in.chunk = in.body.used
			if in.chunked {
				in.text = append(strconv.AppendInt(in.framing[:0], int64(in.chunk), 16), "\r\n"...)
			}
		case in.trailer != nil:
			in.text = in.trailer
			in.trailer = nil
		default:
			in.releaseScratch()
			return n, ofBody
		}
	}
	return n, ofBody
}

// drained reports whether all of the message was received and read.
func (in *inbound) drained() bool {
	return in.ended && len(in.text) == 0 && in.body.used == 0 && in.trailer == nil
}

// free notes that n bytes of the receive window are free again. Unless the message has ended, it
// sends a WINDOW_UPDATE once half of the window is free, and enlarges it if the reader keeps up.
func (s *Stream) free(n int) {
	in, c := &s.in, s.conn
	in.freed += n
	if in.ended || in.freed < in.size/2 {
		return
	}
	if more := min(in.size, maxStreamWindow-in.size, c.spare); in.body.used == 0 {
		in.size, in.freed, c.spare = in.size+more, in.freed+more, c.spare-more
	}
	c.sendNumbers(frameWindowUpdate, s.id, uint32(in.freed))
	in.window = in.window + in.freed
	in.freed = 0
}
