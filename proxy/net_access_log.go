package proxy

import (
	"context"
	"sync/atomic"
	"time"
)

// netAccessInfo is the access info of a connection that goroutines serve.
type netAccessInfo struct {
	accessInfo // of whoever serves the connection
	enabled    bool
	first      atomic.Int64  // when the server's first byte came, in nanoseconds since origin; 0: not yet
	cause      atomic.Uint32 // the Cause that was named first
	endedFirst atomic.Int32  // which stream ended first, 1 more than its side; 0: none
}

// setCause notes why c is about to end. What is named first counts: the rest is its
// consequence.
func (c *netConn) setCause(why Cause) {
	c.accessInfo.cause.CompareAndSwap(uint32(causeUnset), uint32(why))
}

// setResetCause blames who broke a stream off.
func (c *netConn) setResetCause(side int) {
	if side == serverSide {
		c.setCause(ServerReset)
	} else {
		c.setCause(ClientReset)
	}
}

// cause is why c has ended. It is for who serves c.
func (c *netConn) cause() Cause {
	a := &c.accessInfo
	switch why := Cause(a.cause.Load()); {
	case why != causeUnset:
		return why
	case c.multiplexed:
	case c.server == nil || !c.open:
		return ClientLeft
	case a.endedFirst.Load() == serverSide+1:
		return ServerClosed
	}
	return ClientClosed
}

// reportClosed tells of c, which has ended, if somebody wants to know. It is for who served c.
func (c *netConn) reportClosed() {
	a, w := &c.accessInfo, c.engine.hooks.Load()
	if !a.enabled || w.OnClose == nil {
		return
	}
	if first := a.first.Load(); first != 0 {
		a.accessInfo.firstByte = a.elapsed(origin.Add(time.Duration(first)))
	}
	a.accessInfo.cause = c.cause()
	a.received, a.sent = c.read[clientSide].Load(), c.sent.Load()
	v := new(AccessRecord)
	a.fillRecord(v, c.frontend, c.client, c.server, &c.selection, time.Now())
	if c.clientTLS != nil {
		v.TLS = tlsInfoOf(c.clientTLS.ConnectionState())
	}
	w.OnClose(v)
}

// reportRequest tells what a client has sent, if somebody wants to know.
func (c *netConn) reportRequest(data []byte) {
	if w := c.engine.hooks.Load(); w.OnRequest != nil {
		w.OnRequest(&Request{
			At: time.Now(), Client: canonicalAddr(c.client), Server: c.server.addr.Addr(), Path: c.server.path,
			Data: data[:min(len(data), MaxRequestData)],
		})
	}
}

// noteNoServer ends the search for a server that has found none.
func (c *netConn) noteNoServer(ctx context.Context) {
	if ctx.Err() == nil {
		c.setCause(c.selection.cause())
	}
}
