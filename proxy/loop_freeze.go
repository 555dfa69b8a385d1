package proxy

import (
	"context"
	"time"
)

// freeze makes the loops leave their sockets and timers alone until thaw is called, so that clients
// see several changes as one. The loops still run what is posted, so the caller may wait for them.
// They go on by themselves after limit. Only one freeze may be under way.
func (e *engine) freeze(limit time.Duration) (thaw func()) {
	frozen, end := context.WithCancel(context.Background())
	overdue := time.AfterFunc(limit, func() {
		end()
		e.log.Info("a change of ports or routes takes long: clients are served meanwhile", "waited", limit)
	})
	callLoops(e, func(l *loop) struct{} { l.thawed = frozen.Done(); return struct{}{} })
	callLoops(e, func(*loop) struct{} { return struct{}{} }) // every loop has finished its turn
	callLoops(e, func(*loop) struct{} { return struct{}{} }) // clients passed on in it have arrived
	return func() {
		overdue.Stop()
		end()
	}
}

// awaitThaw runs only what is posted, for as long as the loop is frozen.
func (l *loop) awaitThaw() {
	for l.thawed != nil {
		select {
		case <-l.thawed:
			l.thawed = nil
		case <-l.hasPosted:
			l.updateClock()
			l.runPosted()
		}
	}
}
