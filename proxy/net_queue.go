package proxy

import (
	"context"
	"time"

	"pen/proxy/internal/backend"
	"pen/proxy/internal/rawconn"
)

// nextServer returns the next server for the client, or nil. It waits in the queue if all are full.
func (c *netConn) nextServer(ctx context.Context) *backend.Server {
	f, clock := c.frontend, c.engine.opts.Clock
	for {
		v, mustWait := f.backend.Next(&c.selection, c.client, clock.At(time.Now()))
		if !mustWait {
			return v
		}
		if v, there := c.waitInQueue(ctx); !there || v != nil {
			return v
		}
	}
}

// waitInQueue waits until a server has capacity, or the queue gives up on the client. It returns
// false if the client has left or the connection was closed.
func (c *netConn) waitInQueue(ctx context.Context) (_ *backend.Server, there bool) {
	type result struct {
		selection backend.Selection
		server    *backend.Server
	}
	results := make(chan result, 1)
	w := &backend.Waiter{Resume: func(sel backend.Selection, v *backend.Server) bool { results <- result{sel, v}; return true }}
	if !c.frontend.backend.Enqueue(w, &c.selection, c.client, c.accessInfo.port) {
		return nil, true
	}
	c.noteSelected(nil)
	left, stop := rawconn.WatchEnd(c.raw)
	defer stop()
	select {
	case r := <-results:
		c.selection = r.selection
		return r.server, true
	case <-left:
		c.setCause(ClientLeft)
		c.reset()
	case <-ctx.Done():
	}
	if !c.frontend.backend.LeaveQueue(w) {
		if r := <-results; r.server != nil {
			c.frontend.backend.Cancel(r.server)
		}
	}
	return nil, false
}
