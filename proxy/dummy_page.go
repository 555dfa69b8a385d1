package proxy

import (
	"crypto/tls"
	"io"
	"net/netip"
	"time"

	"pen/state"
)

// dummyPage is the response of `dummy` to any client data, byte for byte that of the original pen.
// It needs no server. Clients denied by client_acl do not get it.
const dummyPage = "HTTP/1.1 200 OK\r\nContent-Length: 15\r\nContent-Type: text/html\r\n\r\nUlric was here."

// stateDummyPage is the connection state that the original pen reports for a dummy client that has
// not sent anything yet.
const stateDummyPage = StateConnected | StateServerClosed

// recordDummyClient records a client that gets the page in the affinity table. The client keeps its
// server, if it has one.
func (s *service) recordDummyClient(client netip.Addr, now state.Time) selection {
	known, slot := s.affinity.Record(canonicalAddr(client), now)
	return selection{clientSlot: int32(slot), index: state.None, remembered: int16(known), stage: exhausted}
}

// serveDummyPage waits for data from the client and responds with the page.
func (c *netConn) serveDummyPage() {
	f := c.frontend
	c.selection = f.recordDummyClient(c.client, c.engine.opts.Clock.At(time.Now()))
	if f.deniedByACL(c.client) {
		f.countRefusal(refusedACL, c.client)
		c.setCause(ClientDenied)
		return
	}
	c.mu.Lock()
	c.page = true
	conn := c.conns[clientSide]
	c.mu.Unlock()
	if idle := idleTimeout(f.settings.Load()); idle > 0 {
		_ = conn.SetDeadline(time.Now().Add(idle))
	}
	in := newConnReader(conn, false)
	defer in.release()
	said, _ := in.read()
	f.countTraffic(&c.selection, c.client, 0, uint64(len(said)))
	if len(said) == 0 {
		return
	}
	c.dumpData(clientSide, said)
	c.read[clientSide].Add(uint64(len(said)))
	c.setCause(ServerClosed)
	c.sent.Add(uint64(len(dummyPage)))
	if _, err := io.WriteString(conn, dummyPage); err != nil {
		return // the client has gone
	}
	if secure, ok := conn.(*tls.Conn); ok {
		_ = secure.CloseWrite() // sends close_notify
	}
}
