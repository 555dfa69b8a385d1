package proxy

import (
	"net/netip"

	"pen/state"
)

// refuseConn resets a client that was just accepted and has reached its limit, before it costs anything.
func (l *loop) refuseConn(f *frontend, fd int32, client netip.Addr, port uint16, why Cause) {
	f.accepted.Add(1)
	if l.onClose != nil {
		a := accessInfo{start: l.now, port: port, protocol: f.settings.Load().Protocol, cause: why}
		a.fillRecord(&l.recordBuf, f, client, nil, &selection{remembered: state.None}, l.now)
		l.onClose(&l.recordBuf)
	}
	resetOnClose(fd)
	closeFD(fd)
	l.engine.releaseAdmission(f)
}

// admitNamedClient counts a connection for the client that its header has named. It reports whether
// the client is within its limit; if not, the connection is over.
func (l *loop) admitNamedClient(c *conn) bool {
	counts, why := c.frontend.admitClient(c.client, l.now)
	if why != causeUnset {
		resetOnClose(c.half[clientSide].fd)
		l.closeWithCause(c, why)
		return false
	}
	c.setCounted(counts)
	return true
}

// setCounted notes where the client of c is counted.
func (c *conn) setCounted(counts *clientCounts) {
	h := &c.half[clientSide]
	h.flags &^= countMarkBits
	if counts != nil {
		h.flags |= flags(counts.mark) << countMarkShift
	}
}

// countedIn returns the mark of where the client of c is counted; 0: nowhere.
func (c *conn) countedIn() uint8 { return uint8(c.half[clientSide].flags >> countMarkShift) }

// countClient counts a connection that has begun before its client had limits.
func (c *loopConn) countClient() {
	if counts := c.frontend.countedClients(c.client); counts != nil && c.phase != phaseProxyHeader && c.countedIn() != counts.mark {
		counts.count(c.client)
		c.setCounted(counts)
	}
}

// uncountClient counts a connection no more that ends.
func (l *loop) uncountClient(c *conn) {
	mark := c.countedIn()
	if mark == 0 {
		return
	}
	if counts := c.frontend.clientCounts.Load(); counts != nil && counts.mark == mark {
		counts.uncount(c.client)
	}
}
