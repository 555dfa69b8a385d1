package proxy

import (
	"time"

	"pen/proxy/internal/rawconn"
)

// checkIdle is the timer function of c. It closes c after idle_timeout without activity, or after
// lingerTimeout while flushing. Otherwise it checks for a silent server or a vanished client, and
// sets the timer again.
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
	open, flushing := (c.open || c.session != nil || c.serverless) && !c.closed, c.flushing
	if flushing {
		idle = lingerTimeout
	} else if c.serverless {
		idle = serverlessTimeout(c.frontend.settings.Load())
	}
	late := open && idle > 0 && quiet >= idle
	if late && c.hasProgress() {
		late, quiet = false, 0 // a slow reader is not idle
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
	case halfClosed && rawconn.HasError(c.raw): // no read is pending that would see the error
		c.markBroken(clientSide)
	case halfClosed && c.engine.onHalfClosed != nil:
		c.engine.onHalfClosed(c)
	}
}

// resetTimers recomputes the timers of f's connections after a change of settings.
func (e *netEngine) resetTimers(f *frontend) {
	for _, c := range e.connsOf(f) {
		c.checkIdle()
	}
}
