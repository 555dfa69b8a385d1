package proxy

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"pen/state"
)

// An HTTP client returns to a loop after its TLS handshake, before it has a server. It keeps its
// admission, connection number and descriptor budget. It belongs to the goroutine engine until the
// loop adopts it, so enterStandby finds it in one or the other.

// handToLoop passes c to a loop, unless it needs the goroutine engine, and reports whether it did.
// If so, the caller must not touch c again.
func (e *engine) handToLoop(c *netConn, heads *state.HTTP) bool {
	loops := e.runningLoops()
	if ahead, ok := withoutTLS(c.clientTLS).(*prefixedConn); ok && len(ahead.prefix) > 0 {
		return false
	}
	if e.noLoops || len(loops) == 0 || c.frontend.leadsToServerTLS() {
		return false
	}
	return loops[e.lastLoop.Add(1)%uint32(len(loops))].post(func(l *loop) { l.adopt(c, heads) })
}

// adopt takes over a client whose TLS handshake is complete.
func (l *loop) adopt(from *netConn, heads *state.HTTP) {
	f := from.frontend
	fd, counts, why := l.detachSocket(from)
	if why != causeUnset {
		from.setCause(why)
		from.reset()
		from.release()
		return
	}
	c := l.newConn(f, fd, from.client, from.number, counts)
	if !addrPortOf(from.raw.RemoteAddr()).IsValid() { // on a Unix socket
		c.half[clientSide].flags |= readUntilEAGAIN
	}
	l.openTLS(c, from.clientTLS)
	l.openAccessInfo(c, from.accessInfo.port)
	if a := l.accessInfos.at(c.index); a != nil {
		a.start = from.accessInfo.start
	}
	addrs, gen := from.addrs, c.half[clientSide].gen
	addrs.Client = netip.AddrPortFrom(from.client, from.accessInfo.port)
	if from.choseHTTP2() {
		l.openSession(c, from.requester(f), heads.Forwarded, addrs, nil)
	} else {
		l.awaitRequest(c, from.requester(f), heads, addrs, nil)
	}
	l.watchClient(c, gen)
}

// detachSocket takes the client's socket out of the goroutine engine and Go's poller, and returns
// it with the table that counts the client. If it returns a cause, c has not been detached.
func (l *loop) detachSocket(c *netConn) (fd int32, counts *clientCounts, why Cause) {
	switch {
	case l.stop:
		return -1, nil, ShutDown
	case l.engine.isStandby():
		c.frontend.resetByStandby.Add(1)
		return -1, nil, NodeStandsBy
	}
	c.mu.Lock()
	err := c.raw.(*acceptedConn).control(func(old int) error { // fails if c was closed
		dup, err := unix.FcntlInt(uintptr(old), unix.F_DUPFD_CLOEXEC, 0)
		fd = int32(dup)
		return err
	})
	c.handedOver, c.released, counts = err == nil, err == nil, c.counts
	c.mu.Unlock()
	if err != nil {
		return -1, nil, NoResources
	}
	c.raw.Close()
	c.cancel()
	c.engine.remove(c)
	return fd, counts, causeUnset
}
