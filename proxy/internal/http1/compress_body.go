package http1

import (
	"strconv"

	"pen/proxy/internal/deflate"
)

// compression is the state of a response whose body is compressed. Each read from the server becomes one
// chunk for the client, so no data waits for more.
type compression struct {
	compressor *deflate.Compressor // shared with other Exchanges
	stream     deflate.Stream
}

// UseCompressor sets the compressor for the responses with Edits.Compress. Call it after Init.
func (x *Exchange) UseCompressor(c *deflate.Compressor) { x.compression.compressor = c }

// Compresses reports whether the server's next bytes belong to a body that is being compressed.
func (x *Exchange) Compresses() bool { return x.responses.head.compressed }

// compress consumes the first n bytes of b, up to the end of the body, and appends what the client gets
// for them. The last chunk follows only a whole body. A trailer is left to the caller.
func (x *Exchange) compress(out, b []byte) (_ []byte, n int) {
	x.compression.compressor.Begin(&x.compression.stream)
	if x.responses.stage == inBody {
		return x.compressByLength(out, b)
	}
	return x.compressChunks(out, b)
}

func (x *Exchange) compressByLength(out, b []byte) (_ []byte, n int) {
	p := &x.responses
	n = int(min(p.left, int64(len(b))))
	whole := int64(n) == p.left
	x.compression.compressor.Write(b[:n])
	out = x.appendPiece(out, whole)
	if whole {
		out = append(out, "0\r\n\r\n"...)
	}
	p.advance(int64(n)) // last, since the observer asks for the size at the response's end
	return out, n
}

func (x *Exchange) compressChunks(out, b []byte) (_ []byte, n int) {
	p, sent := &x.responses, x.responses.passed
	for n < len(b) && p.stage != inTrailer && p.stage != untilClose {
		if p.stage == inChunk {
			size := int(min(p.left, int64(len(b)-n)))
			x.compression.compressor.Write(b[n : n+size])
			p.advance(int64(size))
			n += size
		} else {
			line, _ := cutLine(b[n:])
			x.FromServer(line)
			n += len(line)
		}
	}
	p.passed = sent // the parser counts a malformed line as body
	out = x.appendPiece(out, p.stage == inTrailer)
	switch p.stage {
	case inTrailer:
		out = append(out, "0\r\n"...)
		p.head.compressed = false
	case untilClose: // the server's chunks are malformed, and the client must see that at once
		out = append(out, "invalid\r\n"...)
		p.head.compressed = false
	}
	return out, n
}

// appendPiece ends the compressor's piece, and appends it as a chunk unless it is empty.
func (x *Exchange) appendPiece(out []byte, last bool) []byte {
	piece := x.compression.compressor.End(last)
	if len(piece) == 0 {
		return out
	}
	x.responses.passed += int64(len(piece))
	out = strconv.AppendInt(out, int64(len(piece)), 16)
	out = append(out, crlf...)
	out = append(out, piece...)
	return append(out, crlf...)
}
