package proxy

import (
	"cmp"
	"time"

	"pen/proxy/internal/sock"
)

// withholding is a loop's record of the clients whose bytes it keeps from their servers because the
// node's lease has lapsed; standby_withhold.go explains why. Its maps may name connections that have
// ended.
type withholding struct {
	conns    map[connRef]bool  // the connections whose bytes for their servers are withheld
	unproven map[connRef]doubt // the clients that must prove that they are still connected
	returned time.Time
}

// A doubt is why a client must prove that it is still connected.
type doubt uint8

const (
	noDoubt         doubt = iota
	doubtSuperseded       // another node has served; ProbeClients tests whether the client is still connected
	doubtResumed          // another node may have served while this one was suspended, and failed unnoticed
	doubtProbing          // like doubtResumed, and the client's socket sends keepalive probes
)

func refOf(c *conn) connRef { return connRef{c.index, c.half[clientSide].gen} }

// isStalled reports whether c's data must be withheld from its server now, because the lease is over
// or the client has yet to prove that it is connected. The server's silence is then no sign of a
// fault.
func (l *loop) isStalled(c *conn) bool {
	if l.engine.leaseIsOver() {
		return l.isFenced(c)
	}
	return !l.isProven(c)
}

// withholds reports whether a write to c's server must wait, see isStalled. If so, it records c, so
// that sweepWithheld continues it later.
func (l *loop) withholds(c *conn) bool {
	if !l.isStalled(c) {
		return false
	}
	if !l.isWithheld(c) {
		l.noteWithheld(c)
	}
	return true
}

func (l *loop) isWithheld(c *conn) bool { return l.withholding.conns[refOf(c)] }

func (l *loop) noteWithheld(c *conn) {
	w := &l.withholding
	if len(w.conns) == 0 {
		w.conns = map[connRef]bool{}
		l.engine.lease.changed.Send()
	}
	w.conns[refOf(c)] = true
}

// clientOf returns the connection that has the socket of c's client.
func (l *loop) clientOf(c *conn) *conn {
	if c.half[clientSide].is(isStream) {
		return l.http.at(c.index).session.conn
	}
	return c
}

// isFenced reports whether c has a TCP client on a virtual address, which another holder of the
// addresses could reset.
func (l *loop) isFenced(c *conn) bool {
	client := l.clientOf(c)
	fd := client.half[clientSide].fd
	return fd >= 0 && !client.stays() && l.engine.sources.isVirtual(sock.LocalAddr(fd).Addr())
}

// awaitProofs withholds the bytes of each currently connected TCP client on a virtual address, until a
// packet from that client arrives.
func (l *loop) awaitProofs() {
	w := &l.withholding
	w.unproven, w.returned = map[connRef]doubt{}, time.Now()
	l.conns.all(func(c *conn) {
		if !c.half[clientSide].is(isStream) && l.isFenced(c) {
			w.unproven[refOf(c)] = doubtSuperseded
		}
	})
}

// awaitProofsOnResume makes clients prove that they are still connected, when a suspended node resumes
// and knows of no other holder. It asks only clients whose bytes are withheld already and that have not
// closed their side, so that it ends no connection of a live client.
func (l *loop) awaitProofsOnResume() {
	w := &l.withholding
	l.forgetProven()
	if len(w.unproven) == 0 {
		w.unproven = map[connRef]doubt{}
	}
	w.returned = time.Now()
	for ref := range w.conns {
		c := l.conns.at(ref.index)
		if refOf(c) != ref || !c.reachesServer() || !l.isFenced(c) {
			continue
		}
		// A client that was heard within probeKeepalive.Idle needs no proof: the kernel would probe it
		// only after that time, and its bytes would wait until then.
		if client := l.clientOf(c); !client.hasLeft() && sock.Unheard(client.half[clientSide].fd) >= probeKeepalive.Idle {
			w.unproven[refOf(client)] = cmp.Or(w.unproven[refOf(client)], doubtResumed)
		}
	}
}

// askForProof starts keepalive probes to a client that may have gone while this node was suspended. It
// does nothing for the duration proofEvery after the node has resumed, so that the addresses are back.
func (l *loop) askForProof(client *conn) {
	if w := &l.withholding; w.unproven[refOf(client)] == doubtResumed && time.Since(w.returned) >= proofEvery {
		w.unproven[refOf(client)] = doubtProbing
		sock.SetKeepalive(client.half[clientSide].fd, probeKeepalive)
	}
}

// isProven reports whether c's client has proved that it is connected, or needs no proof. A client that
// has closed its side is never proven if another node has served meanwhile: it may have given up, and
// sent newer data since.
func (l *loop) isProven(c *conn) bool {
	w := &l.withholding
	if len(w.unproven) == 0 {
		return true
	}
	client := l.clientOf(c)
	switch why := w.unproven[refOf(client)]; {
	case why == noDoubt:
	case why == doubtSuperseded && client.hasLeft(), sock.Unheard(client.half[clientSide].fd) >= time.Since(w.returned):
		return false
	case why == doubtProbing:
		client.endProbes()
	}
	delete(w.unproven, refOf(client))
	return true
}

func (c *conn) hasLeft() bool { return c.half[clientSide].is(peerEnded | readEnded) }

// forgetProven removes the clients that are proven or gone from the unproven map, so that it is soon
// empty and writes need no look-up.
func (l *loop) forgetProven() {
	for ref := range l.withholding.unproven {
		if c := l.conns.at(ref.index); refOf(c) != ref || l.isProven(c) {
			delete(l.withholding.unproven, ref)
		}
	}
}

// sweepWithheld withholds the unacknowledged data in the server sockets of fenced connections if the
// lease is over. Otherwise it releases the connections whose clients are proven, and cuts off the servers
// of unproven clients that have left. It reports whether any bytes are still withheld.
func (l *loop) sweepWithheld() bool {
	over := l.engine.leaseIsOver()
	if over {
		l.conns.all(func(c *conn) {
			if c.hasTCPServer() && l.isFenced(c) && sock.Withhold(c.half[serverSide].fd) {
				l.noteWithheld(c)
			}
		})
	}
	for ref := range l.withholding.conns {
		switch c := l.conns.at(ref.index); {
		case refOf(c) != ref || (c.phase == phaseClosing && !c.reachesServer()):
			delete(l.withholding.conns, ref)
		case over:
		case l.isProven(c):
			delete(l.withholding.conns, ref)
			l.release(c)
		case l.clientOf(c).hasLeft():
			l.cutServer(c, ClientReset)
		default:
			l.askForProof(l.clientOf(c))
		}
	}
	if len(l.withholding.conns) == 0 {
		l.forgetProven()
	}
	return len(l.withholding.conns) > 0
}

// hasTCPServer reports whether c relays to a server over a TCP socket.
func (c *conn) hasTCPServer() bool {
	return c.holdsStream() && c.half[serverSide].fd >= 0 && c.server != nil && c.server.Path() == ""
}

// release lets c's withheld bytes go on to the server. It simulates a writable event, because a socket
// that has refused no write reports none.
func (l *loop) release(c *conn) {
	sock.Release(c.half[serverSide].fd)
	if c.isPastConnect() && c.reachesServer() {
		l.handleEvent(c, serverSide, sock.Writable)
	}
}

// resetUnacknowledged cuts off the servers whose sockets hold withheld bytes, so that the kernel
// discards those bytes. It reports whether there were any.
func (l *loop) resetUnacknowledged() (some bool) {
	for ref := range l.withholding.conns {
		if c := l.conns.at(ref.index); refOf(c) == ref &&
			c.hasTCPServer() &&
			sock.Unacked(c.half[serverSide].fd) > 0 {
			c.frontend.resetByStandby.Add(1)
			l.cutServer(c, NodeStandsBy)
			some = true
		}
	}
	return some
}
