// Package deflate writes any number of gzip streams (RFC 1952) with one compressor. A stream grows in
// pieces, each of which ends at a byte boundary. So between two pieces a stream needs no compressor and
// holds no data, and its reader can decode all that was written.
//
// The package does no I/O, and knows nothing of HTTP.
package deflate

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"
	"time"

	"github.com/klauspost/compress/flate"
)

const (
	// Compressing may take 1/timeShare of the time, and maxDebt/timeShare more in a burst.
	timeShare = 2
	maxDebt   = 200 * time.Millisecond

	header    = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff" // no name, no time, an unknown system
	lastBlock = "\x03\x00"                                 // empty, with the fixed codes
)

// Stream is what is kept of a gzip stream between its pieces. The zero value is a new stream. All its
// pieces must come from one Compressor.
type Stream struct {
	// piece is the Compressor's number for the stream's latest piece; 0: the stream has none.
	piece     uint64
	crc, size uint32
}

// Counts are numbers of bytes.
type Counts struct {
	In, Out uint64
	Stored  uint64 // the part of In that was not compressed, for lack of time
}

// Compressor makes one piece at a time: Begin, any number of calls of Write, and End. It compresses for
// at most half of the time, and otherwise stores the data in the stream as it is. The zero value is ready,
// and allocates about 1 MiB at its first use. It is not safe for concurrent use, and must not be copied.
type Compressor struct {
	writer *flate.Writer
	out    bytes.Buffer
	pieces uint64    // how many pieces were begun
	known  uint64    // the number of the latest piece whose stream's history is in writer
	paidAt time.Time // when the time spent on compressing is back within its share
	counts Counts

	// The current piece.
	stream  *Stream
	began   time.Time
	stores  bool
	follows bool // all that writer has seen is the latest data of stream
	pending bool // writer has data to flush
}

// Begin begins the next piece of s.
func (c *Compressor) Begin(s *Stream) {
	c.out.Reset()
	if s.piece == 0 {
		c.out.WriteString(header)
	}
	c.stream = s
	c.began = time.Now()
	c.stores = c.paidAt.Sub(c.began) > maxDebt
	c.follows = s.piece != 0 && s.piece == c.known
	c.pieces++
	s.piece = c.pieces
}

// Write adds b to the current piece.
func (c *Compressor) Write(b []byte) {
	c.stream.crc = crc32.Update(c.stream.crc, crc32.IEEETable, b)
	c.stream.size += uint32(len(b))
	c.counts.In += uint64(len(b))
	if c.stores {
		c.store(b)
	} else {
		c.compress(b)
	}
}

// compress passes b to the writer. A match in another stream's data would corrupt this stream, and reveal
// that data by its size, so the writer first forgets it.
func (c *Compressor) compress(b []byte) {
	if c.writer == nil {
		c.writer, _ = flate.NewWriter(&c.out, flate.BestSpeed) // the level is valid
	} else if !c.follows {
		c.writer.Reset(&c.out)
	}
	c.follows = true
	c.pending = true
	_, _ = c.writer.Write(b) // a bytes.Buffer never fails
}

// store appends b as stored blocks (RFC 1951, 3.2.4).
func (c *Compressor) store(b []byte) {
	for block := range slices.Chunk(b, math.MaxUint16) {
		head := append(c.out.AvailableBuffer(), 0)
		head = binary.LittleEndian.AppendUint16(head, uint16(len(block)))
		head = binary.LittleEndian.AppendUint16(head, ^uint16(len(block)))
		c.out.Write(head)
		c.out.Write(block)
	}
	c.follows = false // the writer's distances would miss these bytes
	c.counts.Stored += uint64(len(b))
}

// End returns the current piece, which may be empty and is valid until the next Begin. If last is true,
// the piece completes its stream.
func (c *Compressor) End(last bool) []byte {
	if c.pending {
		_ = c.writer.Flush() // a bytes.Buffer never fails
		c.pending = false
		c.chargeTime()
	}
	if c.follows {
		c.known = c.stream.piece
	}
	if last {
		end := append(c.out.AvailableBuffer(), lastBlock...)
		end = binary.LittleEndian.AppendUint32(end, c.stream.crc)
		end = binary.LittleEndian.AppendUint32(end, c.stream.size)
		c.out.Write(end)
	}
	c.stream = nil
	c.counts.Out += uint64(c.out.Len())
	return c.out.Bytes()
}

func (c *Compressor) chargeTime() {
	if c.paidAt.Before(c.began) {
		c.paidAt = c.began
	}
	c.paidAt = c.paidAt.Add(timeShare * time.Since(c.began))
}

// TakeCounts returns the bytes of all pieces since its last call.
func (c *Compressor) TakeCounts() Counts {
	counts := c.counts
	c.counts = Counts{}
	return counts
}
