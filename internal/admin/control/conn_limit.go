package control

import (
	"io"
	"slices"
	"sync"
)

// connLimiter limits the connections that are served at once to MaxPeers.
//
// At the limit, a new connection evicts the oldest idle one: one that has sent no command yet, or
// has had its reply and not closed. So silent peers can not lock out an operator, however many they
// are and however fast they reconnect, because penctl sends its line at once. A connection that is
// being answered is never evicted.
type connLimiter struct {
	mu    sync.Mutex
	conns []*connSlot // in order of arrival; guarded by mu, and so is connSlot.idle
}

// connSlot is one connection's entry in the limiter.
type connSlot struct {
	conn stream
	idle bool // may be evicted
}

// add registers p. It returns the connection evicted for it, if any, which the caller closes; ok is
// false if there is no room.
func (c *connLimiter) add(p *connSlot) (displaced io.Closer, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.conns) >= MaxPeers {
		i := slices.IndexFunc(c.conns, func(q *connSlot) bool { return q.idle })
		if i < 0 {
			return nil, false
		}
		displaced = c.conns[i].conn
		c.conns = slices.Delete(c.conns, i, i+1)
	}
	c.conns = append(c.conns, p)
	return displaced, true
}

// remove unregisters p, unless it was evicted.
func (c *connLimiter) remove(p *connSlot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns = slices.DeleteFunc(c.conns, func(q *connSlot) bool { return q == p })
}

// pin protects p from eviction, and reports whether it is still registered.
func (c *connLimiter) pin(p *connSlot) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.idle = false
	return slices.Contains(c.conns, p)
}

// unpin allows p to be evicted again.
func (c *connLimiter) unpin(p *connSlot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.idle = true
}

// closeIdle closes the connections that are not being answered. It also unregisters them, so that
// no handler starts for one.
func (c *connLimiter) closeIdle() { c.closeIf(func(p *connSlot) bool { return p.idle }) }

// closeAll closes every connection.
func (c *connLimiter) closeAll() { c.closeIf(func(*connSlot) bool { return true }) }

func (c *connLimiter) closeIf(cond func(*connSlot) bool) {
	var found []*connSlot
	c.mu.Lock()
	c.conns = slices.DeleteFunc(c.conns, func(p *connSlot) bool {
		hit := cond(p)
		if hit {
			found = append(found, p)
		}
		return hit
	})
	c.mu.Unlock()
	for _, p := range found {
		p.conn.Close()
	}
}
