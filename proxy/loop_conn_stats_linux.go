package proxy

import "time"

// callTimeout is how long figures wait for the loops.
const callTimeout = 100 * time.Millisecond

// callLoops runs f in every loop and returns the answers. A loop that does not
// answer in time is left out: figures come late or not at all, never torn.
func callLoops[T any](e *engine, f func(*loop) T) []T {
	loops := e.runningLoops()
	answers := make(chan T, len(loops))
	asked := 0
	for _, l := range loops {
		if l.post(func(l *loop) { answers <- f(l) }) {
			asked++
		}
	}
	late := time.NewTimer(callTimeout)
	defer late.Stop()
	all := make([]T, 0, asked)
	for range asked {
		select {
		case a := <-answers:
			all = append(all, a)
		case <-late.C:
			return all
		}
	}
	return all
}

// eachConn calls do for every connection of f in the loop.
func (l *loop) eachConn(f *frontend, do func(*conn)) {
	l.conns.all(func(c *conn) {
		if c.frontend == f {
			do(c)
		}
	})
}

// visit looks at the connections of f in every loop, and at those of goroutines.
func (e *engine) visit(f *frontend, look func(visitedConn, *visitResult)) []visitResult {
	return append(callLoops(e, func(l *loop) (r visitResult) {
		here := &loopConn{loop: l}
		l.eachConn(f, func(c *conn) {
			here.conn = c
			look(here, &r)
		})
		return r
	}), e.goroutines.visit(f, look)...)
}

// loopConn is a connection that is visited.
type loopConn struct {
	loop *loop
	*conn
}

func (c *loopConn) stats() ConnStats {
	st := c.conn.stats()
	st.Quiet = time.Duration(c.loop.tick-min(c.lastActive, c.loop.tick)) * tickLength
	return st
}

func (c *loopConn) countTraffic()  { c.loop.countTraffic(c.conn) }
func (c *loopConn) endByOperator() { c.loop.flushAndClose(c.conn, ClosedByOperator) }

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

// buffersInUse returns how many pipes and buffers are in use.
func (e *engine) buffersInUse() (pipes, buffers int) {
	for _, l := range e.runningLoops() {
		pipes += int(l.pool.usedPipes.Load())
		buffers += int(l.pool.heldBuffers.Load())
	}
	return pipes, buffers
}
