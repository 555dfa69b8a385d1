package proxy

import (
	"sync"
	"time"
)

// relay moves data in both directions until both streams have ended. For half-close and
// tcp_fastclose see net_half_close.go.
func (c *netConn) relay() {
	var other sync.WaitGroup
	other.Go(func() { c.pump(clientSide) })
	c.pump(serverSide)
	other.Wait()
}

// pump copies from one side to the other until EOF or an error. It reads again only after the write
// is complete, so a slow reader slows its sender down.
func (c *netConn) pump(from int) {
	src, dst := c.conns[from], c.conns[1-from]
	in := newConnReader(src, c.datagrams)
	defer in.release()
	for {
		data, err := in.read()
		if n := len(data); n > 0 || err == nil { // an empty datagram is relayed too
			if c.datagrams && from == serverSide && c.read[from].Load() == 0 {
				c.frontend.backend.ServerUp(c.server, c.engine.opts.Clock.At(time.Now()))
			}
			c.dumpData(from, data)
			c.read[from].Add(uint64(n))
			last := c.touch()
			if from == clientSide {
				c.reportRequest(data)
			} else {
				c.onServerData(last)
			}
			m, err := writeTo(dst, data)
			if from == serverSide {
				c.sent.Add(uint64(m))
			}
			if err != nil && c.datagrams {
				c.flowFailed(err)
				return
			}
			if err != nil {
				// The other pump still delivers what that side has sent, and then ends because the
				// peer is gone.
				c.markBroken(1 - from)
				return
			}
			c.touch()
		}
		in.release()
		if err != nil {
			c.readStopped(from, err)
			return
		}
	}
}
