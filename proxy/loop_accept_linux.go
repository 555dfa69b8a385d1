package proxy

import (
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"pen/proxy/internal/proxyproto"
)

// How long accepting pauses when the system has no descriptors or memory left:
// a little at first, then twice as long each time, up to the most.
const (
	minAcceptPause = 5 * time.Millisecond
	maxAcceptPause = 100 * time.Millisecond
)

// accept takes in the clients that wait at a listener, as many as there are
// places for and AcceptMax allows.
//
// Without a place, the listener is taken out of the epoll set of every loop, so
// that nothing spins, and who waits goes on waiting in the backlog. From then
// on whoever gives a place back looks after the listener itself, see requestAccept; it
// goes back into the sets when nobody waits any more.
func (l *loop) accept(ln *listener) {
	if l.engine.paused.Load() {
		return
	}
	if ln.udp {
		l.receive(ln)
		return
	}
	f := ln.frontend.Load()
	if f == nil || ln.retired.Load() {
		return
	}
	if l.engine.standby.Load() {
		l.resetNewClients(ln, f)
		return
	}
	if f.draining.Load() > 0 {
		ln.suspend(l.engine)
		if f.draining.Load() > 0 { // if not, nobody else would end the suspension
			return
		}
	}
	for range f.settings.Load().AcceptMax {
		if !l.reserveOrSuspend(ln, f) {
			return
		}
		fd, err := accept(ln.fd, &l.addr)
		if err == 0 {
			ln.pause.Store(0)
			f.noteAccept(ln)
			l.startConn(ln, f, fd)
			continue
		}
		l.engine.releaseAdmission(f)
		switch err {
		case unix.EAGAIN:
			ln.resume(l.engine)
			l.requestAccept(f) // while this one looked, another may have missed the place
			return
		case unix.EMFILE, unix.ENFILE, unix.ENOBUFS, unix.ENOMEM:
			l.backOff(ln, f, err)
			return
		case unix.EBADF, unix.EINVAL, unix.ENOTSOCK:
			l.engine.log.Error("accepting clients", "listener", ln.String(), "err", err)
			ln.suspend(l.engine)
			return
		}
		// Whatever else went wrong, went wrong with that client.
	}
	l.requestAccept(f) // nobody will tell us of those who are left
}

// acceptRemaining takes in who waits at a listener that is about to be closed, as far
// as there are places. It reports whether somebody still waits.
func (l *loop) acceptRemaining(ln *listener, f *frontend) bool {
	if l.engine.standby.Load() {
		ln.resetBacklog(&l.addr, maxBacklog)
		return false
	}
	for l.engine.admit(f) == shortOfNothing {
		fd, err := accept(ln.fd, &l.addr)
		if err != 0 {
			l.engine.releaseAdmission(f)
			l.requestAccept(f) // the successor may have missed the place
			return false
		}
		l.startConn(ln, f, fd)
	}
	return ln.hasBacklog()
}

// reserveOrSuspend takes a place for the next client. It reports whether there was one; if not, the
// listener is suspended.
func (l *loop) reserveOrSuspend(ln *listener, f *frontend) bool {
	if l.engine.admit(f) == shortOfNothing {
		return true
	}
	ln.suspend(l.engine)
	f.fullSignal.Send()
	// A place that was given back before that was seen would be forgotten.
	switch l.engine.admit(f) {
	case shortOfNothing:
		return true
	case shortOfFiles:
		// Descriptors may come from another service, which does not look here.
		l.backOff(ln, f, unix.EMFILE)
	}
	return false
}

// requestAccept remembers that clients of f may be waiting for a place that is free now.
// They are looked after at the end of the turn, because the caller may be in
// the middle of anything.
func (l *loop) requestAccept(f *frontend) {
	open := f.listenersInUse()
	first := f.nextListener(open)
	for i := range open {
		if ln := open[(first+i)%len(open)]; ln.suspended.Load() {
			l.queueAccept(ln)
		}
	}
}

// queueAccept has the clients that wait at a listener taken in at the end of the turn.
func (l *loop) queueAccept(ln *listener) {
	if !slices.Contains(l.acceptQueue, ln) {
		l.acceptQueue = append(l.acceptQueue, ln)
	}
}

// resumeAccept accepts at the listeners that requestAccept has named.
func (l *loop) resumeAccept() {
	queue := l.acceptQueue
	l.acceptQueue, l.acceptSpare = l.acceptSpare[:0], queue
	for _, ln := range queue {
		l.accept(ln)
	}
}

// acceptBackoff is a listener that waits for the system.
type acceptBackoff struct {
	ln    *listener
	until time.Time
}

// backOff suspends a listener for a while, because something has run out that this
// proxy does not give back alone.
func (l *loop) backOff(ln *listener, f *frontend, err errno) {
	ln.suspend(l.engine)
	for i := range l.backoffs {
		if l.backoffs[i].ln == ln {
			return
		}
	}
	pause := min(2*time.Duration(ln.pause.Load()), maxAcceptPause)
	if pause == 0 {
		pause = minAcceptPause
		f.acceptPauses.Add(1)
		if ln.pauseLog.allow(l.now, acceptPauseLogEvery) {
			l.engine.log.Warn("accepting paused: out of descriptors or memory", "listener", ln.String(), "err", err)
		}
	}
	ln.pause.Store(int64(pause))
	l.backoffs = append(l.backoffs, acceptBackoff{ln, l.now.Add(pause)})
}

// endBackoffs accepts again at the listeners that have waited long enough.
func (l *loop) endBackoffs() {
	for i := 0; i < len(l.backoffs); i++ {
		if n := l.backoffs[i]; !l.now.Before(n.until) {
			l.backoffs[i] = l.backoffs[len(l.backoffs)-1]
			l.backoffs = l.backoffs[:len(l.backoffs)-1]
			i--
			l.accept(n.ln)
		}
	}
}

// startConn takes a client in, for which there is a place, and looks for a server.
func (l *loop) startConn(ln *listener, f *frontend, fd int32) {
	client, port := l.addr.peer()
	var counts *clientCounts
	proxied := f.expectsProxyHeader(client)
	if !proxied {
		var over Cause
		if counts, over = f.admitClient(client, l.now); over != causeUnset {
			l.refuseConn(f, fd, client, port, over)
			return
		}
	}
	if f.tls.Load() != nil || f.leadsToServerTLS() || l.engine.noLoops {
		l.handToGoroutines(l.engine.goroutinesCtx, f, fd, netip.AddrPortFrom(client, port), counts)
		return
	}
	l.engine.conns.Add(1)
	f.accepted.Add(1)
	number, _ := f.connNumbers.acquire()
	c := l.newConn(f, fd, client, number, counts)
	if ln.path != "" {
		c.half[clientSide].flags |= readUntilEAGAIN
	}
	l.openAccessInfo(c, port)
	gen := c.half[clientSide].gen
	if proxied {
		l.awaitProxyHeader(c)
	} else {
		l.beginConnect(c, proxyproto.Addrs{Client: netip.AddrPortFrom(client, port)}, nil)
	}
	l.watchClient(c, gen)
}

// newConn makes the connection of a client that has its place.
func (l *loop) newConn(f *frontend, fd int32, client netip.Addr, number int, counts *clientCounts) *conn {
	c := l.conns.alloc()
	c.frontend, c.number, c.client = f, int32(number), client
	c.phase = phaseConnecting
	c.half[serverSide].fd = -1
	c.half[clientSide].fd, c.half[clientSide].flags = fd, writable
	c.setCounted(counts)
	return c
}

// watchClient registers the client of a new connection, unless that has come to nothing since it had gen.
func (l *loop) watchClient(c *conn, gen uint32) {
	if c.half[clientSide].gen != gen {
		return
	}
	if err := l.watch(c, clientSide); err != 0 {
		c.frontend.noResources.Add(1)
		l.closeWithCause(c, NoResources)
	}
}
