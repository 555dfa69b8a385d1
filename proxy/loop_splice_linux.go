package proxy

import "golang.org/x/sys/unix"

// minSplice is the least that a splice must move to be worth its second system call.
const minSplice = 8 << 10

// splice relays up to limit bytes through a pipe without copying them, and returns how many. The
// half falls back to copying if there were few, or if splicing is not possible.
func (l *loop) splice(c *conn, src, dst *half, limit int) int {
	pi := l.getPipe()
	if pi == nil {
		src.flags &^= useSplice
		return l.copy(c, src, dst, l.buf[:min(limit, len(l.buf))])
	}
	n, err := splice(src.fd, pi.w, limit)
	if n <= 0 {
		l.putPipe(pi, true)
		switch {
		case err == unix.EINVAL:
			src.flags &^= useSplice
			src.flags |= noSplice
			return 0
		case n == 0, src.is(hasUrgentData):
			// splice stops at an urgent byte and returns 0 or EAGAIN, as for EOF or no data. Only a
			// read gets past that byte and tells the cases apart.
			return l.copy(c, src, dst, l.buf[:min(limit, len(l.buf))])
		}
		src.noteReadResult(n, err)
		return 0
	}
	src.read += uint64(n)
	c.lastActive = l.tick
	if n < minSplice {
		src.flags &^= useSplice
	}
	pd := l.pool.newPending()
	pd.pipe, pd.to = pi, n
	src.pending = pd
	l.flush(c, src, dst)
	return n
}
