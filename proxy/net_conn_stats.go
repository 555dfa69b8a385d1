package proxy

import (
	"net"
	"syscall"
	"time"

	"pen/state"
)

// countTraffic adds the bytes relayed since the last call to the counters of c's server and client.
func (c *netConn) countTraffic() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.open {
		return
	}
	client, server, sent := c.read[clientSide].Load(), c.read[serverSide].Load(), c.sent.Load()
	c.server.CountTraffic(client-c.counted.client, server-c.counted.server)
	if !c.idler {
		c.frontend.backend.CountTraffic(&c.selection, c.client, sent-c.counted.sent, client-c.counted.client)
	}
	c.counted.client, c.counted.server, c.counted.sent = client, server, sent
}

// stats returns the statistics of c.
func (c *netConn) stats() ConnStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	st := ConnStats{
		Slot: c.number, DownFD: descriptor(c.raw), UpFD: descriptor(c.rawSide(serverSide)),
		Client: -1, Server: state.None, State: StateConnecting, Idler: c.idler, client: c.client,
		Quiet: max(time.Since(origin)-time.Duration(c.active.Load()), 0),
	}
	if !c.idler {
		sent := int(c.sent.Load()) // loaded first, so it exceeds read only by pen's own responses
		st.PendingDown = max(0, int(c.read[serverSide].Load())-sent)
	}
	if c.server != nil && !c.serverLeft {
		st.Server = c.server.Index()
	}
	switch {
	case c.open, c.session != nil:
		st.State = StateConnected
	case c.page:
		st.State = stateDummyPage
	}
	if c.streamEnds[serverSide] != streamOpen {
		st.State |= StateServerClosed
	}
	if c.streamEnds[clientSide] != streamOpen {
		st.State |= StateClientClosed
	}
	return st
}

// descriptor returns the number of a connection's descriptor, or -1.
func descriptor(conn net.Conn) int {
	fd := -1
	if sc, ok := conn.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			_ = raw.Control(func(n uintptr) { fd = int(n) })
		}
	}
	return fd
}
