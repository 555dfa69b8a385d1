package proxy

import (
	"sync/atomic"

	"pen/proxy/internal/deflate"
)

// CompressionCounts are the bytes of the response bodies that `compress` has taken.
type CompressionCounts = deflate.Counts

// compressionCounters are the CompressionCounts of a service, which all loops add to.
type compressionCounters struct{ in, out, stored atomic.Uint64 }

func (c *compressionCounters) add(n CompressionCounts) {
	c.in.Add(n.In)
	c.out.Add(n.Out)
	c.stored.Add(n.Stored)
}

func (c *compressionCounters) counts() CompressionCounts {
	return CompressionCounts{In: c.in.Load(), Out: c.out.Load(), Stored: c.stored.Load()}
}

// maxGrowth bounds what gzip and the chunk's framing add to a read that cannot be compressed.
const maxGrowth = 128

// responseBuffer returns the buffer for a read from the server of h. A read that will be compressed is
// shorter, so that a client which does not take the result holds no buffer of the next larger size.
func (l *loop) responseBuffer(h *httpState) []byte {
	buf := l.bulkBuffer()
	if h.Compresses() {
		return buf[:len(buf)-maxGrowth]
	}
	return buf
}

// countCompression charges the service of c with what the loop has just compressed, and reports whether
// there was anything.
func (l *loop) countCompression(c *conn) bool {
	counts := l.compressor.TakeCounts()
	if counts == (CompressionCounts{}) {
		return false
	}
	c.frontend.compression.add(counts)
	return true
}
