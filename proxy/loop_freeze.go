package proxy

import (
	"context"
	"time"

	"pen/internal/base/wait"
)

// freezeState is a loop's part in a freeze.
type freezeState struct {
	ended     <-chan struct{} // nil: no freeze was asked for
	active    bool            // the loop is in awaitThaw
	hasPosted wait.Signal     // wakes it there, since it does not poll
	events    []func(*loop)   // see postEvent
}

// freeze makes the loops leave their sockets and timers alone until thaw is called, so that clients
// see several changes as one. The loops still run what is posted, so the caller may wait for them.
// They go on by themselves after limit. Only one freeze may be under way.
func (e *engine) freeze(limit time.Duration) (thaw func()) {
	frozen, end := context.WithCancel(context.Background())
	overdue := time.AfterFunc(limit, func() {
		end()
		e.log.Info("a change of ports or routes is slow: clients are served before it is complete", "waited", limit)
	})
	// After the first round every loop knows, after the second it has finished its turn, and after
	// the third the clients that it passed on in that turn have arrived.
	for round := 0; round < 3 && frozen.Err() == nil; round++ {
		callLoops(e, func(l *loop) struct{} { l.freeze.ended = frozen.Done(); return struct{}{} })
	}
	return func() {
		overdue.Stop()
		end()
	}
}

// awaitThaw runs only what is posted, for as long as the loop is frozen.
func (l *loop) awaitThaw() {
	z := &l.freeze
	for z.active = z.ended != nil; z.active; {
		select {
		case <-z.hasPosted:
			l.updateClock()
			l.runPosted()
		case <-z.ended:
			l.updateClock()
			for _, f := range z.events {
				f(l)
			}
			z.ended, z.active, z.events = nil, false, nil
		}
	}
}

// postEvent is post for a goroutine's result that lets a connection go on. Like an event of its
// socket, that waits for the end of a freeze.
func (l *loop) postEvent(f func(*loop)) bool {
	return l.post(func(l *loop) {
		if l.freeze.active {
			l.freeze.events = append(l.freeze.events, f)
			return
		}
		f(l)
	})
}
