package proxy

import (
	"time"

	"pen/state"
)

// eachConn calls do for every connection of f in the loop. If f is removedServices, it takes the
// connections of all removed services.
func (l *loop) eachConn(f *frontend, do func(*conn)) {
	l.conns.all(func(c *conn) {
		if c.frontend == f || (f == removedServices && c.frontend.removed.Load()) {
			do(c)
		}
	})
}

func (c *loopConn) stats() ConnStats {
	c.refresh()
	st := c.conn.stats()
	st.Quiet = time.Duration(c.loop.tick-min(c.lastActive, c.loop.tick)) * tickLength
	return st
}

// countTraffic brings the counters of the connection's server and client up to date.
func (c *loopConn) countTraffic() {
	c.refresh()
	c.loop.countTraffic(c.conn)
}

func (c *loopConn) refresh() {
	if c.phase == phasePromoted {
		c.loop.refreshPromoted(c.conn)
	}
}

// stats returns the statistics of c.
func (c *conn) stats() ConnStats {
	st := ConnStats{
		Slot:        int(c.number),
		DownFD:      int(c.half[clientSide].fd),
		UpFD:        int(c.half[serverSide].fd),
		PendingDown: c.half[serverSide].pending.size(),
		PendingUp:   c.half[clientSide].pending.size(),
		Client:      -1,
		Server:      state.None,
		State:       StateConnecting,
		Idler:       c.half[clientSide].is(isIdler),
		Promoted:    c.phase == phasePromoted,
		client:      c.client,
		frontend:    c.frontend,
		server:      c.server,
	}
	if c.server != nil {
		st.Server = c.server.Index()
	}
	if (c.isPastConnect() && c.server != nil) || c.phase == phaseMultiplexed {
		st.State = StateConnected
	}
	if c.phase == phaseDummyPage {
		st.State = stateDummyPage
	}
	if c.half[serverSide].is(readEnded) {
		st.State |= StateServerClosed
	}
	if c.half[clientSide].is(readEnded) {
		st.State |= StateClientClosed
	}
	return st
}

// countTraffic adds the bytes relayed since the last call to the counters of c's server and client.
func (l *loop) countTraffic(c *conn) {
	clientHalf, serverHalf := &c.half[clientSide], &c.half[serverSide]
	unsent := uint32(serverHalf.pending.size())
	if !c.isPastConnect() || c.server == nil ||
		(clientHalf.read == 0 && serverHalf.read == 0 && unsent == serverHalf.pendingAtCount) {
		// Before the connect nothing is counted, so that early data counts for the server that gets it.
		return
	}
	c.server.CountTraffic(clientHalf.read, serverHalf.read)
	// Sent to the client: what was read from the server, less what is still buffered.
	sent := serverHalf.read + uint64(serverHalf.pendingAtCount) - uint64(unsent)
	if !clientHalf.is(isIdler) {
		c.frontend.backend.CountTraffic(&c.selection, c.client, sent, clientHalf.read)
	}
	if a := l.accessInfos.at(c.index); a != nil {
		a.sent += sent
		a.received += clientHalf.read
	}
	clientHalf.read, serverHalf.read, serverHalf.pendingAtCount = 0, 0, unsent
}
