package proxy

import "pen/state"

// streamEnded forwards the EOF from one side as a half-close, and then closes c if tcp_fastclose is
// set for that side.
func (c *netConn) streamEnded(from int) {
	c.mu.Lock()
	good := c.streamEnds[from] == streamOpen
	if good {
		c.streamEnds[from] = streamFinished
	}
	c.mu.Unlock()
	if !good {
		return // the stream was already broken, so it may be truncated
	}
	c.accessInfo.endedFirst.CompareAndSwap(0, int32(from)+1)
	c.closeWrite(1 - from)
	fast := state.FastcloseDown
	if from == serverSide {
		fast = state.FastcloseUp
	}
	if c.frontend.settings.Load().Fastclose&fast != 0 {
		c.flushAndClose(causeUnset)
	} else if from == clientSide {
		c.checkIdle() // the server may be silent
	}
}

// closeWrite half-closes the connection to one side, once.
func (c *netConn) closeWrite(to int) {
	c.mu.Lock()
	forwarded, side, bare := c.endForwarded[to], c.conns[to], c.rawSide(to)
	c.endForwarded[to] = true
	c.mu.Unlock()
	if forwarded {
		return
	}
	if half, ok := side.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // it may be gone already
	}
	if half, ok := bare.(interface{ CloseWrite() error }); ok && bare != side {
		_ = half.CloseWrite() // the TCP FIN, after TLS's close_notify
	}
}

func (c *netConn) streamEndOf(side int) streamEnd {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.streamEnds[side]
}
