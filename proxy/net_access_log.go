package proxy

import (
	"context"
	"sync/atomic"
	"time"

	"pen/internal/base/inet"
)

// netAccessInfo is the access info of a connection that goroutines serve.
type netAccessInfo struct {
	accessInfo // owned by the goroutine that serves the connection
	enabled    bool
	skipped    atomic.Bool   // there is nothing to record
	first      atomic.Int64  // when the server's first byte came, in nanoseconds since origin; 0: not yet
	cause      atomic.Uint32 // the first Cause that was set
	endedFirst atomic.Int32  // 1 + the side whose stream ended first; 0: none
}

// setCause records why c is about to end. The first cause wins: later ones are its consequences.
func (c *netConn) setCause(why Cause) {
	c.accessInfo.cause.CompareAndSwap(uint32(causeUnset), uint32(why))
}

// setResetCause records which side reset the connection.
func (c *netConn) setResetCause(side int) {
	if side == serverSide {
		c.setCause(ServerReset)
	} else {
		c.setCause(ClientReset)
	}
}

// cause returns why c has ended. Only the goroutine that serves c may call it.
func (c *netConn) cause() Cause {
	a := &c.accessInfo
	switch why := Cause(a.cause.Load()); {
	case why != causeUnset:
		return why
	case c.session != nil:
	case c.server == nil || !c.open:
		return ClientLeft
	case a.endedFirst.Load() == serverSide+1:
		return ServerClosed
	}
	return ClientClosed
}

// reportClosed passes the access record of c to the OnClose hook, if there is one. Only the
// goroutine that served c may call it.
func (c *netConn) reportClosed() {
	a, w := &c.accessInfo, c.engine.hooks.Load()
	if !a.enabled || a.skipped.Load() || w.OnClose == nil {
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

// reportRequest passes data from the client to the OnRequest hook, if there is one.
func (c *netConn) reportRequest(data []byte) {
	if w := c.engine.hooks.Load(); w.OnRequest != nil {
		w.OnRequest(&Request{
			At: time.Now(), Client: inet.Canonical(c.client), Server: c.server.Addr().Addr(), Path: c.server.Path(),
			Data: data[:min(len(data), MaxRequestData)],
		})
	}
}

// noteNoServer records why no server was found, unless the selection was cancelled.
func (c *netConn) noteNoServer(ctx context.Context) {
	if ctx.Err() == nil {
		c.setCause(causeOfSelection(&c.selection))
	}
}
