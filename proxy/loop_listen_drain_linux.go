package proxy

import (
	"time"

	"golang.org/x/sys/unix"
)

// How long a listener that is not wanted any more stays for clients that wait in
// its backlog, and how often it looks for a place for them.
const (
	backlogDrainTimeout = 10 * time.Second
	backlogDrainEvery   = 5 * time.Millisecond
)

// drainingListener is a retired listener with clients for whom there was no place. The
// kernel lets nobody join them. It belongs to one loop, and until it is closed
// its successor takes nobody in: they were there first.
type drainingListener struct {
	ln       *listener
	frontend *frontend
	until    time.Time
}

// drainBacklog keeps a retired listener for those who wait at it. Whoever waits for the
// proxy to be empty waits for them as well.
func (l *loop) drainBacklog(ln *listener, f *frontend) {
	ln.unlink()
	f.draining.Add(1)
	l.engine.conns.Add(1)
	l.drainingListeners = append(l.drainingListeners, drainingListener{ln, f, l.now.Add(l.engine.drainTimeout)})
}

// acceptFromDraining takes in who waits at retired listeners as places become free, and
// closes those where nobody waits, or where they have waited for too long.
func (l *loop) acceptFromDraining() {
	l.closeDraining(func(dl drainingListener) bool {
		return !l.acceptRemaining(dl.ln, dl.frontend) || !l.now.Before(dl.until)
	})
}

// closeDraining closes the retired listeners for which done says so.
func (l *loop) closeDraining(done func(drainingListener) bool) {
	all := l.drainingListeners
	l.drainingListeners = nil
	for _, dl := range all {
		if !done(dl) {
			l.drainingListeners = append(l.drainingListeners, dl)
			continue
		}
		dl.ln.close(l.engine)
		dl.frontend.draining.Add(-1)
		for _, next := range dl.frontend.listenersInUse() {
			next.resume(l.engine)
		}
		l.engine.connClosed()
	}
}

// closeDrainingOn closes retired listeners on a port that is wanted again.
func (e *engine) closeDrainingOn(port uint16) {
	callLoops(e, func(l *loop) struct{} {
		l.closeDraining(func(dl drainingListener) bool { return dl.ln.path == "" && localAddress(int(dl.ln.fd)).Port() == port })
		return struct{}{}
	})
}

// hasBacklog reports whether clients wait at the listener.
func (ln *listener) hasBacklog() bool {
	fds := []unix.PollFd{{Fd: ln.fd, Events: unix.POLLIN}}
	n, _ := unix.Poll(fds, 0)
	return n > 0
}
