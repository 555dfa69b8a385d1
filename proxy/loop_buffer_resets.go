package proxy

import (
	"cmp"
	"slices"
	"time"

	"pen/proxy/internal/sock"
)

// A slow reader opens its window in steps, seconds apart, so at any moment it has paused for longer
// than a crowd of clients that have just connected and will never read. Therefore a reader may pause
// for as long as it has kept reading, up to maxReaderPause, before it counts as stalled.
const maxReaderPause = 10 * time.Second

// progressing is the lowest value of blockedConn.stalled. Readers that have kept reading for a while
// all have this value, so if one of them must be reset, the one that frees most memory is chosen.
const progressing = -time.Second

// blockedConn is a connection that holds buffers.
type blockedConn struct {
	connRef
	loop    *loop
	bytes   int64
	stalled time.Duration // how long the connection had stalled when measured; negative: it makes progress
}

// stalledFor returns for how long c has stalled; a negative result means that it makes progress. The
// argument bytes is the buffer memory that c holds, and since is the tick at which it began to hold
// any.
func (l *loop) stalledFor(c *conn, bytes int, since tick) time.Duration {
	switch {
	case c.holdsStream():
		moved := l.lastProgress(c)
		earned := min(time.Duration(moved-min(since, moved))*tickLength, maxReaderPause)
		return max(time.Duration(l.tick-moved)*tickLength-earned, progressing)
	case bytes < tightBuffer: // such as a request that waits for a server; a reset would free little
		return progressing
	}
	return 0
}

// lastProgress returns when a reader of c last took data. While data waits in a socket only the kernel
// knows, since it reports the socket as writable only after much of that data has left.
func (l *loop) lastProgress(c *conn) tick {
	if s := l.awaitedSession(c); s != nil && l.http.at(c.index).stream.HasWindow() {
		return l.lastProgress(s)
	}
	moved, known := tick(0), false
	for side := range c.half {
		if fd := c.half[side].fd; fd >= 0 {
			if pause, ok := sock.ReaderPause(fd); ok {
				moved, known = max(moved, l.tick-min(tick(pause/tickLength), l.tick)), true
			}
		}
	}
	if !known {
		return min(c.lastActive, l.tick)
	}
	return moved
}

// resetStalled picks, among the connections of all loops, those that have stalled longest, until their
// buffers add up to excess bytes. It resets those that are in own, and returns the rest of own and the
// bytes freed. The loops of the other picked connections are asked to measure again, and so decide on
// current data.
func (l *loop) resetStalled(own []blockedConn, excess int64) (left []blockedConn, freed int64) {
	budget := &l.engine.buffers
	for _, b := range l.rankWithOtherLoops(own) {
		switch {
		case b.loop != l:
			if excess > 0 && !b.loop.buffers.asked.Swap(true) {
				b.loop.post((*loop).keepBufferBudget)
			}
		case excess <= 0:
			left = append(left, b)
		default:
			freed += b.bytes
			// The connection is gone already if it was a stream of an HTTP/2 client that was reset
			// before it.
			if c := l.conns.at(b.index); c.half[clientSide].gen == b.gen {
				budget.resets.Add(1)
				l.setCause(c, Stalled)
				l.abort(c)
			}
		}
		excess -= b.bytes
	}
	if freed > 0 && budget.log.Allow(l.now, shortageLogEvery) {
		l.engine.log.Warn("memory for buffers is used up, resetting the connections that have stalled longest",
			"bytes", budget.limit, "resets", budget.resets.Load())
	}
	return left, freed
}

// rankWithOtherLoops returns own and the connections that the other loops have last measured, in the
// order in which to reset them. In a tie this loop's connections come first, or two loops could each
// leave the reset to the other.
func (l *loop) rankWithOtherLoops(own []blockedConn) []blockedConn {
	all := slices.Clone(own)
	for _, other := range l.engine.runningLoops() {
		if theirs := other.buffers.blocked.Load(); other != l && theirs != nil {
			all = append(all, *theirs...)
		}
	}
	slices.SortStableFunc(all, func(a, b blockedConn) int {
		return cmp.Or(cmp.Compare(b.stalled, a.stalled), cmp.Compare(b.bytes, a.bytes))
	})
	return all
}
