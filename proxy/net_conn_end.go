package proxy

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"time"

	"pen/proxy/internal/rawconn"
)

// expiredDeadline is a deadline that ends a read at once.
var expiredDeadline = time.Unix(1, 0)

// readStopped handles the error or EOF that ended reading from one side.
func (c *netConn) readStopped(from int, err error) {
	switch {
	case errors.Is(err, io.EOF): // also without TLS's close_notify
		c.streamEnded(from)
	case c.datagrams:
		c.flowFailed(err)
	case errors.Is(err, os.ErrDeadlineExceeded): // reading was stopped by startFlush
	default:
		c.markBroken(from)
	}
}

// markBroken notes that a side has been reset or can no longer be written to. Data already received
// from it is still delivered.
func (c *netConn) markBroken(side int) {
	c.setResetCause(side)
	c.mu.Lock()
	c.streamEnds[side] = streamBroken
	c.mu.Unlock()
	c.startFlush(1 - side)
}

// flushAndClose closes a connection on pen's initiative. It stops reading from both peers, and
// first delivers the data that is already buffered.
func (c *netConn) flushAndClose(why Cause) {
	if why == ShutDown && c.isStream {
		return // it has until the process ends, see netSession.stop
	}
	c.setCause(why)
	c.mu.Lock()
	open, page, pause, session := c.open, c.page, c.betweenMessages, c.session
	c.mu.Unlock()
	if session != nil {
		session.stop(why)
		return
	}
	between := pause != nil && pause()
	switch {
	case c.datagrams, c.idler, page, between && !open:
		c.close()
		return
	case !open, c.isStream:
		c.reset()
		return
	}
	c.mu.Lock()
	for side, s := range c.streamEnds {
		if s == streamOpen && between {
			c.streamEnds[side] = streamFinished
		} else if s == streamOpen {
			c.streamEnds[side] = streamBroken
		}
	}
	c.mu.Unlock()
	c.startFlush(clientSide, serverSide)
}

// startFlush stops reading from the given sides. c then ends when its buffered data is delivered,
// or after lingerTimeout without progress.
func (c *netConn) startFlush(sides ...int) {
	c.mu.Lock()
	c.flushing = true
	for _, side := range sides {
		c.readClosed[side] = true
		if conn := c.rawSide(side); conn != nil {
			_ = conn.SetReadDeadline(expiredDeadline)
		}
	}
	c.mu.Unlock()
	c.touch()
	c.checkIdle()
}

// rawSide returns the connection to one side, without TLS; nil: c has none. The caller holds mu.
func (c *netConn) rawSide(side int) net.Conn {
	switch {
	case side == serverSide:
		return withoutTLS(c.conns[serverSide])
	case c.handedOver:
		return nil
	}
	return c.raw
}

// loadFlag returns the value of one of c's flags, read under mu.
func (c *netConn) loadFlag(what *bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *what
}

// closeFinished closes a connection whose relay has ended. A peer that has not received the other
// side's complete stream gets a reset, after all data written to it has been delivered.
func (c *netConn) closeFinished() {
	c.mu.Lock()
	relayed := c.open && !c.closed && !c.datagrams && !c.idler && !c.isStream && !c.handedOver
	streams := c.streamEnds
	c.mu.Unlock()
	if !relayed {
		c.close()
		return
	}
	for side := range c.conns {
		if streams[1-side] == streamFinished {
			c.closeWrite(side)
			continue
		}
		c.waitDelivered(side)
		setResetOnClose(c.rawSide(side)) // no lock needed: the relay has ended
	}
	c.close()
}

// waitDelivered returns when one side has acknowledged all data written to it or is gone, or when
// checkIdle has given up on it.
func (c *netConn) waitDelivered(side int) {
	c.startFlush()
	begun := time.Now()
	for pause := time.Millisecond; !c.loadFlag(&c.closed) && rawconn.Undelivered(c.rawSide(side), begun); pause = min(2*pause, deliveryPoll) {
		time.Sleep(pause)
	}
}

// deliveryPoll is the longest pause between two checks of waitDelivered.
const deliveryPoll = 50 * time.Millisecond

// hasProgress reports whether the number of unacknowledged bytes in c's sockets has changed since
// the last call. That counts as activity. The caller holds mu.
func (c *netConn) hasProgress() bool {
	left := 0
	for side := range c.conns {
		left += rawconn.Unacked(c.rawSide(side))
	}
	if left == c.unacked {
		return false
	}
	c.unacked = left
	c.touch()
	return true
}

// reset closes both sides at once, so that they learn that the stream was cut off.
func (c *netConn) reset() {
	c.mu.Lock()
	for side := range c.conns {
		setResetOnClose(c.rawSide(side))
	}
	c.closed = true // a connect that completes now is reset too
	c.mu.Unlock()
	c.close()
}

// setResetOnClose makes the close of conn send a reset, if its type supports that.
func setResetOnClose(conn net.Conn) {
	if stream, ok := conn.(interface{ SetLinger(seconds int) error }); ok {
		_ = stream.SetLinger(0)
	}
}

// resetConn closes a connection with a reset.
func resetConn(conn net.Conn) {
	conn = withoutTLS(conn)
	setResetOnClose(conn)
	conn.Close()
}

// close closes both sides, or cancels the connect. The goroutine that serves c releases the rest.
func (c *netConn) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if !c.handedOver {
		c.cancel()
	}
	for side := range c.conns {
		if bare := c.rawSide(side); bare != nil { // closing the TLS layer could block
			bare.Close()
		}
	}
}

// release closes c and frees all its resources.
func (c *netConn) release() {
	c.closeFinished()
	c.countTraffic()
	c.mu.Lock()
	if c.timer != nil {
		c.timer.Stop()
	}
	c.uncountServer()
	c.uncountClient()
	c.mu.Unlock()
	e, f := c.engine, c.frontend
	c.reportClosed()
	e.debugConn("closed", f, c.number, c.client, slog.Attr{})
	c.releasePlace()
	e.remove(c)
	if peer, ok := c.raw.(*udpPeer); ok {
		close(peer.released)
	}
	if c.idler {
		f.idlers.remove(c)
	}
	if e.onEnd != nil {
		e.onEnd()
	}
	e.connFreed(f)
}

// uncountServer stops counting c against its server, once. The caller holds mu.
func (c *netConn) uncountServer() {
	c.clearOverdue()
	if c.open && !c.serverLeft {
		c.serverLeft = true
		c.frontend.backend.Release(c.server)
	}
}

// releasePlace releases c's share of the service's connection limit and of the descriptor budget.
func (c *netConn) releasePlace() {
	f := c.frontend
	if c.passedOn {
		return
	}
	f.connNumbers.release(c.number)
	if c.handedOver {
		f.releaseConnSlot() // the descriptors have gone with the client
	} else {
		c.engine.releaseAdmission(f)
	}
}

// evict resets c to make room for another connection.
func (c *netConn) evict() {
	c.frontend.evicted.Add(1)
	c.setCause(Evicted)
	c.reset()
}

func (c *netConn) endByOperator() {
	if c.loadFlag(&c.flushing) {
		c.reset()
		return
	}
	c.flushAndClose(ClosedByOperator)
}
