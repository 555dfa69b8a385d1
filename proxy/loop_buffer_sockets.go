package proxy

import (
	"time"

	"pen/proxy/internal/sock"
)

// A socket's buffers are limited before they grow, not afterwards. Setting a limit far below what a
// socket already holds would free nothing, and the sender would see no progress until the reader had
// taken the difference.

const (
	receiveShare = 32 // one receive buffer may grow to 1/32 of the buffer budget while there is room
	// All receive buffers together may grow by 1/grownShare of the buffer budget. That is also the most
	// to which a long round trip entitles a single buffer.
	grownShare = 4

	// smallBuffer is a size above that of a new socket's receive buffer, yet cheap even for a slow
	// reader.
	smallBuffer = 256 << 10

	// assuredRate is a throughput in bytes a second. A receive buffer may grow to the size that this
	// rate needs, up to 1/grownShare of the budget, even when the budget has no room.
	assuredRate = 1e9 / 8

	// unsentTime is how long the unsent data in an HTTP/2 client's socket should last. A response waits
	// for that long behind a download, and a loop that is late by less does not slow the download.
	unsentTime = 20 * time.Millisecond
	// firstUnsent is that limit until the client has taken as much. A lower one keeps a fast client's
	// download expensive long after its start.
	firstUnsent = 512 << 10
	// fitUnsentEvery is after how many written bytes that limit is adapted. A full socket is no trigger: a
	// fast client never fills it, although a low limit splits each write.
	fitUnsentEvery = 256 << 10
)

// beforeRead limits the receive buffer of a new or busy socket if the budget has no room, since one
// read can multiply the buffer's size.
func (l *loop) beforeRead(h *half) {
	if l.buffers.crowded && (h.read == 0 || h.is(useSplice)) && !h.is(receiveFrozen) {
		l.fitReceiveBuffer(h)
	}
}

// afterRead notes that n bytes were read, which h.read does not include yet.
func (l *loop) afterRead(h *half, n int) {
	l.buffers.read += int64(n)
	step := uint64(smallBuffer)
	// A new socket is checked more often, since a receive buffer grows fastest at first.
	if !h.is(receiveFrozen) && (l.buffers.crowded || h.read < smallBuffer) {
		step = bufferSize
	}
	if h.read&(step-1)+uint64(n) >= step {
		l.fitReceiveBuffer(h)
	}
}

// fitReceiveBuffer stops or resumes the growth of h's receive buffer. Linux enlarges it while the
// reader is fast, to many megabytes even for a nearby sender, and it fills when the reader slows down.
func (l *loop) fitReceiveBuffer(h *half) {
	if h.fd < 0 {
		return
	}
	limit, size := l.engine.buffers.limit, int64(sock.ReceiveBuffer(h.fd))
	// A receive buffer grows too fast to wait for the loop's next measurement of its buffers.
	if more := l.buffers.noteSize(h.fd, size); more > 0 {
		l.publishGrowth(more)
	}
	enough := (l.buffers.crowded || size >= limit/receiveShare) &&
		size >= min(bufferFor(sock.RoundTrip(h.fd)), limit/grownShare)
	if enough != h.is(receiveFrozen) {
		h.flags ^= receiveFrozen
		sock.FreezeReceiveBuffer(h.fd, enough)
	}
}

// noteSize records the size of a receive buffer, and returns what that adds to u.grown.
func (u *bufferUse) noteSize(fd sock.FD, size int64) (more int64) {
	if more = size - smallBuffer - u.grownBy[fd]; more <= 0 {
		return 0
	}
	if u.grownBy == nil {
		u.grownBy = map[sock.FD]int64{}
	}
	u.grownBy[fd] += more
	u.grown += more
	return more
}

// publishGrowth adds a change of bufferUse.grown to the sum of all loops, and updates
// bufferUse.crowded from that sum.
func (l *loop) publishGrowth(change int64) {
	budget := &l.engine.buffers
	l.buffers.crowded = budget.grown.Add(change) > budget.limit/grownShare || l.buffers.tight
}

// bufferFor returns the size of the receive buffer that assuredRate needs at the given round-trip
// time. Up to half of that size is the kernel's overhead.
func bufferFor(roundTrip time.Duration) int64 { return int64(2 * assuredRate * roundTrip.Seconds()) }

// limitUnsent limits the unsent data in a server's socket; TCP clients' sockets inherit the same limit
// from their listener. The system call is worthwhile only for a connection that sends a lot to its
// server.
func (l *loop) limitUnsent(serverHalf *half) {
	if !serverHalf.is(unsentLimited | unsentTight) {
		serverHalf.flags |= unsentLimited
		sock.SetMaxUnsent(serverHalf.fd, l.engine.buffers.maxUnsent())
	}
}

// maxUnsent returns the limit on the unsent data in c's sockets while memory is not tight. An HTTP/2
// client has a low one, because a response cannot overtake what the kernel has taken of other streams.
func (l *loop) maxUnsent(c *conn) int {
	most := l.engine.buffers.maxUnsent()
	if c.phase != phaseMultiplexed {
		return most
	}
	rate, total := sock.Delivery(c.half[clientSide].fd)
	return unsentFor(rate, total, most)
}

// unsentFor returns the limit on the unsent data of an HTTP/2 client that takes rate bytes a second, and
// has taken total bytes. The rate of a connection's first bytes says little: they may have had nothing to
// wait for, or have passed a shaper as a burst.
func unsentFor(rate, total uint64, most int) int {
	if total < firstUnsent {
		return min(firstUnsent, most)
	}
	lasting := rate / uint64(time.Second/unsentTime)
	return int(min(max(min(lasting, total), bufferSize), uint64(most)))
}

// fitUnsent adapts the limit on an HTTP/2 client's unsent data to its rate, unless memory is tight.
func (l *loop) fitUnsent(c *conn) {
	if clientHalf := &c.half[clientSide]; !clientHalf.is(unsentTight) {
		sock.SetMaxUnsent(clientHalf.fd, l.maxUnsent(c))
	}
}

// beforeWrite lowers the limit on h's unsent data while memory is tight, and restores it afterwards.
// It does not lower the limit while the socket holds more than smallBuffer of unacknowledged data.
func (l *loop) beforeWrite(c *conn, h *half) {
	switch {
	case l.buffers.tight == h.is(unsentTight) || h.fd < 0:
	case !l.buffers.tight:
		h.flags &^= unsentTight
		sock.SetMaxUnsent(h.fd, l.maxUnsent(c))
	case sock.Unacked(h.fd) <= smallBuffer:
		h.flags |= unsentTight
		sock.SetMaxUnsent(h.fd, tightBuffer)
	}
}
