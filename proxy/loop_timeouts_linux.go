package proxy

import (
	"os"

	"golang.org/x/sys/unix"

	"pen/state"
)

// What a connection waits for has an end in each phase. The wheel looks at it then.

// deadline is when c has to be looked at, whatever it carries.
func (c *conn) deadline() tick {
	settings := c.frontend.settings.Load()
	switch c.phase {
	case phaseQueued, phaseRequest:
		return 0 // see service.runQueue, and headDeadline
	case phaseLastAnswer:
		return c.lastActive + ticks(lastResponseTimeout)
	case phaseClientHello:
		return c.lastActive + ticks(handshakeGrace) // see onClientHelloTimer
	case phaseChallenge:
		return c.lastActive + ticks(2*challengeTimeout)
	case phaseProxyHeader:
		return c.lastActive + ticks(proxyHeaderTimeout)
	case phaseConnecting, phaseBacklogFull:
		return c.lastActive + ticks(c.selection.connectTimeout(settings))
	case phaseNoFiles:
		return c.lastActive + ticks(connectTimeout(settings))
	case phaseClosing:
		return c.lastActive + ticks(lingerTimeout)
	}
	t, end := c.silenceDeadline(), c.idleDeadline(settings)
	if end != 0 && (t == 0 || end < t) {
		t = end
	}
	return t
}

// deadline is when the wheel should look at c again.
func (l *loop) deadline(c *conn) tick {
	t := c.deadline()
	if c.half[clientSide].is(speaksHTTP) {
		if head := l.headDeadline(l.http.at(c.index)); head != 0 && (t == 0 || head < t) {
			return head
		}
	}
	return t
}

// idleDeadline is when c ends if nothing moves on it; 0: never.
func (c *conn) idleDeadline(settings *state.Settings) tick {
	idle := idleTimeout(settings)
	if c.phase == phaseFlow && idle == 0 {
		idle = flowIdle // the service carries something else by now
	}
	if idle == 0 {
		return 0
	}
	return c.lastActive + ticks(idle)
}

// onTimer is called when the wheel has come round to c.
func (l *loop) onTimer(c *conn) {
	if t := c.silenceDeadline(); t != 0 && t <= l.tick {
		l.onSilence(c)
	}
	if c.half[clientSide].is(speaksHTTP) && l.onHeadTimer(c) {
		return
	}
	t := l.deadline(c)
	if t == 0 {
		return
	}
	late := t <= l.tick
	if c.phase == phaseOpen || c.phase == phaseFlow { // silence is no reason to end it
		end := c.idleDeadline(c.frontend.settings.Load())
		late = end != 0 && end <= l.tick
	}
	switch {
	case c.phase == phaseConnecting && late:
		l.connectFailed(c, unix.ETIMEDOUT)
	case c.phase == phaseProxyHeader && late:
		l.reject(c, HeaderTimeout, os.ErrDeadlineExceeded)
	case c.phase == phaseClientHello && late:
		l.onClientHelloTimer(c)
	case (c.phase == phaseLastAnswer || c.phase == phaseChallenge) && late:
		l.close(c)
	case c.phase == phaseNoFiles && late:
		c.frontend.noResources.Add(1)
		l.closeWithCause(c, NoResources)
	case c.phase == phaseBacklogFull && late:
		c.frontend.failed(c.server, unix.EAGAIN, l.stateTime)
		l.connectNext(c)
	case c.phase == phaseNoFiles, c.phase == phaseBacklogFull:
		begun := c.lastActive
		if !l.dial(c) {
			l.connectNext(c)
		} else if c.phase == phaseNoFiles || c.phase == phaseBacklogFull {
			c.lastActive = begun
		}
	case c.phase == phaseClosing:
		l.relay(c)
	case late && c.phase == phaseOpen && l.hasProgress(c):
		l.wheel.add(&l.conns, c, l.deadline(c)) // somebody who reads slowly is not idle
	case late:
		l.flushAndClose(c, Idle)
	default:
		l.wheel.add(&l.conns, c, t)
	}
}

// resetTimers looks at the timers of f's connections anew, after the settings that
// they depend on have changed.
func (e *engine) resetTimers(f *frontend) {
	for _, l := range e.runningLoops() {
		l.post(func(l *loop) {
			l.eachConn(f, func(c *conn) {
				if t := l.deadline(c); t != 0 && c.phase != phaseNoFiles && c.phase != phaseBacklogFull {
					l.wheel.add(&l.conns, c, t)
				}
			})
		})
	}
	e.goroutines.resetTimers(f)
}
