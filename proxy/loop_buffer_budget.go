package proxy

import (
	"cmp"
	"slices"
	"time"

	"pen/proxy/internal/sock"
)

// Buffers are measured, not counted: they are of many kinds, and the kernel's change without notice.
// They grow only with what is read. So a loop measures whenever it has read a small part of the budget,
// and a transfer pays nothing else for it.

const (
	measureShare = 8 // of the budget: what all loops together read between two measurements

	// While there is traffic or a buffer, a loop also measures every measureEvery, or less often if it
	// would otherwise look at more than one connection every measureGap.
	measureEvery = time.Second
	measureGap   = 20 * time.Microsecond

	// tightBuffer is the size of reads, and of the kernel's buffers for a blocked connection, once
	// half of the budget is used.
	tightBuffer = 16 << 10
)

// bufferUse is a loop's part in the bufferBudget.
type bufferUse struct {
	bytes      int64 // at the last measurement
	measuredAt time.Time
	read       int64 // since then
	readMax    int64 // before the next one
	tight      bool  // half of the budget is used
}

// isActive reports whether bytes may be out of date.
func (u *bufferUse) isActive() bool { return u.read > 0 || u.bytes > 0 }

// bulkBuffer returns the buffer for a read of data that may have to wait.
func (l *loop) bulkBuffer() []byte {
	if l.buffers.tight {
		return l.buf[:tightBuffer]
	}
	return l.buf
}

// blockedConn is a connection that holds buffers.
type blockedConn struct {
	connRef
	bytes      int64
	lastActive tick
}

// measureAfterReading is keepBufferBudget if enough has been read. One turn can read more than a small
// budget, so it is called between connections.
func (l *loop) measureAfterReading() {
	if l.buffers.read >= l.buffers.readMax {
		l.keepBufferBudget()
	}
}

// measureInTime is keepBufferBudget if enough time has passed.
func (l *loop) measureInTime() {
	if l.now.Sub(l.buffers.measuredAt) >= max(measureEvery, time.Duration(l.conns.used)*measureGap) {
		l.keepBufferBudget()
	}
}

// keepBufferBudget measures the loop's buffers. Beyond the budget it frees its share of the excess,
// and room for what will be read until the next time.
func (l *loop) keepBufferBudget() {
	use, budget := &l.buffers, &l.engine.buffers
	blocked, own := l.measureBuffers()
	all := budget.used.Load() + own - use.bytes
	if most := budget.limit - budget.limit/measureShare; all > most && own > 0 {
		own -= l.resetStalled(blocked, int64(float64(all-most)*float64(own)/float64(all)))
	}
	budget.used.Add(own - use.bytes)
	use.bytes, use.measuredAt, use.read, use.tight = own, l.now, 0, all > budget.limit/2
}

// measureBuffers returns the connections that hold buffers, and the size of all those. It asks no idle
// connection's sockets, and takes a little data in sockets alone to be on its way.
func (l *loop) measureBuffers() (blocked []blockedConn, total int64) {
	since := l.engine.tickAt(l.buffers.measuredAt)
	l.conns.all(func(c *conn) {
		d, bytes, moved := &c.half[clientSide], l.heldBy(c), l.tick // one that waits for a server has not stalled
		if c.relaysStream() && (bytes > 0 || d.is(hadBuffers) || c.lastActive >= since) {
			moved = c.lastActive
			if inSockets := c.bytesInSockets(); bytes > 0 || inSockets >= tightBuffer {
				bytes += inSockets
			}
			if l.buffers.tight && bytes > 0 {
				c.shrinkSocketBuffers()
			}
		}
		if d.flags &^= hadBuffers; bytes == 0 {
			return
		}
		d.flags |= hadBuffers
		total += int64(bytes)
		blocked = append(blocked, blockedConn{connRef{c.index, d.gen}, int64(bytes), moved})
	})
	return blocked, total
}

// relaysStream reports whether data that c has relayed may wait in its sockets.
func (c *conn) relaysStream() bool {
	return c.phase >= phaseOpen && c.phase < phaseFlow || c.phase == phaseMultiplexed || c.phase == phaseRequest
}

func (c *conn) bytesInSockets() (bytes int) {
	for side := range c.half {
		if fd := c.half[side].fd; fd >= 0 {
			bytes += sock.Buffered(fd)
		}
	}
	return bytes
}

// heldBy returns the size of the buffers and pipes of c.
func (l *loop) heldBy(c *conn) (bytes int) {
	for side := range c.half {
		h := &c.half[side]
		if bytes += h.pending.footprint(); h.tls != nil {
			bytes += len(h.tls.transport.unsent)
		}
	}
	switch {
	case c.phase == phaseMultiplexed:
		bytes += l.sessions[c.index].protocol.Buffered()
	case c.half[clientSide].is(speaksHTTP):
		h := l.http.at(c.index)
		if bytes += h.unparsed.footprint(); h.stream != nil {
			bytes += h.stream.TrimBuffers()
		}
		if h.server != nil && h.server.http2 != nil {
			bytes += h.server.http2.TrimBuffers()
		}
	}
	return bytes
}

// limitUnsent gives a server's socket the limit that those of clients inherit from their listener.
// Only an upload is worth the system call.
func (l *loop) limitUnsent(u *half) {
	if !u.is(unsentLimited) {
		u.flags |= unsentLimited
		sock.SetMaxUnsent(u.fd, l.engine.buffers.maxUnsent())
	}
}

// shrinkSocketBuffers makes the sender of each blocked direction wait earlier, for good.
func (c *conn) shrinkSocketBuffers() {
	for side := range c.half {
		if from := &c.half[side]; !from.is(shrunk) && (from.pending != nil || c.phase == phaseMultiplexed && side == serverSide) {
			from.flags |= shrunk
			c.half[1-side].flags |= unsentLimited
			sock.SetReceiveBuffer(from.fd, 2*tightBuffer)
			sock.SetMaxUnsent(c.half[1-side].fd, tightBuffer)
		}
	}
}

// resetStalled resets those of blocked on which nothing has moved for longest, until at least want
// bytes are freed. It returns how many are.
func (l *loop) resetStalled(blocked []blockedConn, want int64) (freed int64) {
	slices.SortFunc(blocked, func(a, b blockedConn) int {
		return cmp.Or(cmp.Compare(a.lastActive, b.lastActive), cmp.Compare(b.bytes, a.bytes))
	})
	budget := &l.engine.buffers
	for _, b := range blocked {
		if freed >= want {
			break
		}
		if c := l.conns.at(b.index); c.half[clientSide].gen == b.gen { // or it was a stream of an earlier one
			budget.resets.Add(1)
			l.setCause(c, Stalled)
			l.abort(c)
		}
		freed += b.bytes
	}
	if freed > 0 && budget.log.Allow(l.now, shortageLogEvery) {
		l.engine.log.Warn("memory for buffers is used up, resetting the connections that have stalled longest",
			"bytes", budget.limit, "resets", budget.resets.Load())
	}
	return freed
}
