package proxy

import (
	"crypto/tls"
	"io"
	"time"
)

// serveDummyPage waits for data from the client and responds with the page.
func (c *netConn) serveDummyPage() {
	f := c.frontend
	var permitted bool
	if c.selection, permitted = f.backend.SelectNone(c.client, c.engine.opts.Clock.At(time.Now())); !permitted {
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
	f.backend.CountTraffic(&c.selection, c.client, 0, uint64(len(said)))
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
