package proxy

import "pen/state"

// idleDeadline returns when c reaches its idle timeout; 0: never.
func (c *conn) idleDeadline(settings *state.Settings) tick {
	idle := idleTimeout(settings)
	if c.phase == phaseFlow && idle == 0 {
		idle = flowIdle // the service is no longer UDP
	}
	if idle == 0 {
		return 0
	}
	return c.lastActive + ticks(idle)
}

// expireIfIdle ends an open connection or a UDP flow that has reached its idle timeout; a silent
// server does not end it. Otherwise its timer is set again, for next.
func (l *loop) expireIfIdle(c *conn, next tick) {
	switch end := c.idleDeadline(c.frontend.settings.Load()); {
	case end == 0 || end > l.tick:
		l.wheel.add(&l.conns, c, next)
	case c.phase == phaseOpen && l.hasProgress(c):
		l.wheel.add(&l.conns, c, l.deadline(c)) // a slow reader is not idle
	default:
		l.flushAndClose(c, Idle)
	}
}
