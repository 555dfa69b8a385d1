package proxy

import (
	"context"
	"time"

	"pen/proxy/internal/rawconn"
)

// nextServer returns the next server for the client, waiting in the queue if all are full.
func (c *netConn) nextServer(ctx context.Context) (target, bool) {
	f, clock := c.frontend, c.engine.opts.Clock
	for {
		tg, found, mustWait := f.nextServerOrWait(&c.selection, c.client, clock.At(time.Now()))
		if !mustWait {
			return tg, found
		}
		r, there := c.waitInQueue(ctx)
		if !there || r.found {
			return r.target, r.found
		}
	}
}

// waitInQueue waits until a server has capacity. It returns false if the client has left or the
// connection was closed.
func (c *netConn) waitInQueue(ctx context.Context) (queueResult, bool) {
	results := make(chan queueResult, 1)
	w := &waitingClient{client: c.client, port: c.accessInfo.port, selection: c.selection}
	w.resume = func(r queueResult) bool { results <- r; return true }
	if !c.frontend.enqueue(w) {
		c.selection.refusal = refusedQueueFull
		return queueResult{}, true
	}
	left, stop := rawconn.WatchEnd(c.raw)
	defer stop()
	select {
	case r := <-results:
		c.selection = r.selection
		return r, true
	case <-left:
		c.setCause(ClientLeft)
		c.reset()
	case <-ctx.Done():
	}
	if !c.frontend.leaveQueue(w) {
		if r := <-results; r.found {
			c.frontend.cancelAttempt(r.target.server)
		}
	}
	return queueResult{}, false
}
