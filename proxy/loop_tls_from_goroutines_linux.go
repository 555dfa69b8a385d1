package proxy

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"pen/state"
)

// A client of HTTP/1 comes back to a loop when its handshake is over, before it has a server. Place, number and
// descriptors stay taken. Until the loop has it, it is the goroutines': so a standby finds it with one or the other.

// handToLoop gives c away, unless goroutines have to serve it, and reports whether it did. The
// caller leaves it alone then.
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

// adopt goes on with a client whose TLS stands.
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
	l.openTLS(c, from.clientTLS, from.requester(f))
	l.openAccessInfo(c, from.accessInfo.port)
	if a := l.accessInfos.at(c.index); a != nil {
		a.start = from.accessInfo.start
	}
	addrs, gen := from.addrs, c.half[clientSide].gen
	addrs.Client = netip.AddrPortFrom(from.client, from.accessInfo.port)
	l.awaitRequest(c, heads, addrs, nil)
	l.watchClient(c, gen)
}

// detachSocket takes a client from the goroutines and from their poller, and returns where it is counted. With a cause it stays theirs.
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
