package proxy

import "time"

// checkIdle looks at what c does while nothing moves. It ends c if that has lasted for longer than
// idle_timeout, or than lingering while c winds up, notes that the server is silent or the client
// may have gone, and sets the timer for the next look.
func (c *netConn) checkIdle() {
	if c.idler {
		return
	}
	idle := idleTimeout(c.frontend.settings.Load())
	quiet := time.Since(origin) - time.Duration(c.active.Load())
	c.mu.Lock()
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
	}
	open, flushing := (c.open || c.multiplexed) && !c.closed, c.flushing
	if flushing {
		idle = lingerTimeout
	}
	late := open && idle > 0 && quiet >= idle
	if late && c.hasProgress() {
		late, quiet = false, 0 // somebody who reads slowly is not idle
	}
	if open && !late {
		next := time.Duration(0)
		if !flushing && c.open {
			next = c.onSilence(quiet)
		}
		if idle > 0 && (next == 0 || idle-quiet < next) {
			next = idle - quiet
		}
		if next > 0 {
			c.timer = time.AfterFunc(next, c.checkIdle)
		}
	}
	halfClosed := c.idleHalfClosed
	c.mu.Unlock()
	switch {
	case late && flushing:
		c.reset()
	case late:
		c.flushAndClose(Idle)
	case flushing:
	case halfClosed && hasSocketError(c.raw): // nobody reads there who would notice
		c.markBroken(clientSide)
	case halfClosed && c.engine.onHalfClosed != nil:
		c.engine.onHalfClosed(c)
	}
}

// resetTimers looks at the timers of f's connections anew.
func (e *netEngine) resetTimers(f *frontend) {
	for _, c := range e.connsOf(f) {
		c.checkIdle()
	}
}
