package proxy

import (
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"

	"pen/proxy/internal/sock"
)

// maxBacklog is more than a backlog ever holds.
const maxBacklog = 1 << 16

// activate lets the listeners accept.
func (e *engine) activate() {
	e.standbyMu.Lock()
	defer e.standbyMu.Unlock()
	e.movedAway.Store(false)
	e.standby.Store(false)
	for _, ln := range *e.listeners.Load() {
		ln.applyStandby(e)
	}
}

// enterStandby stops accepting and resets every connection. Connections are closed before the
// backlogs are emptied, because accepting from those may need the freed descriptors.
func (e *engine) enterStandby() {
	e.standbyMu.Lock()
	defer e.standbyMu.Unlock()
	e.standby.Store(true)
	e.movedAway.Store(false)
	for _, ln := range *e.listeners.Load() {
		ln.applyStandby(e)
	}
	// A loop that is accepting right now runs resetAll afterwards, and from then on sees the
	// standby flag.
	var asked sync.WaitGroup
	for _, l := range e.runningLoops() {
		asked.Add(1)
		if !l.post(func(l *loop) { l.resetAll(); asked.Done() }) {
			<-l.done // it closes everything itself
			asked.Done()
		}
	}
	asked.Wait()
	e.onAllLoops(func(*loop) {}) // a client that was being passed on is reset on arrival
	e.mu.Lock()                  // no listener is closed meanwhile
	defer e.mu.Unlock()
	for _, ln := range *e.listeners.Load() {
		ln.resetBacklog(maxBacklog)
	}
}

// isStandby reports whether the engine stands by.
func (e *engine) isStandby() bool { return e.standby.Load() }

// isServing reports whether the mode is Serving.
func (e *engine) isServing() bool { return !e.standby.Load() && !e.movedAway.Load() }

// applyStandby makes ln serve, drain or stand by, as the engine does. open publishes a listener
// before it calls this, so a concurrent change of role cannot miss it.
func (ln *listener) applyStandby(e *engine) {
	ln.mu.Lock()
	standby := e.standby.Load()
	var err sock.Errno
	if !ln.retired.Load() {
		if standby {
			ln.unregister(e)
		}
		err = ln.dropInKernel(e.filterFor(ln))
	}
	ln.mu.Unlock()
	if err != 0 {
		e.log.Error("cannot change the listener's standby filter", "listener", ln.String(), "standby", standby, "err", err)
	}
	ln.suspended.Store(false) // capacity may have been freed
	ln.register(e)
}

// filterFor returns the filter that ln needs in the engine's mode. A draining node opens a flow
// for any datagram that reaches it: its sender may have had one until a moment ago.
func (e *engine) filterFor(ln *listener) sock.Filter {
	switch {
	case e.standby.Load():
		return sock.DropAll
	case e.movedAway.Load() && !ln.udp:
		return sock.DropSYN
	}
	return sock.DropNone
}

// canFilter reports whether the kernel can drop packets for ln. If not, clients that must not be
// served are accepted and reset.
func (ln *listener) canFilter() bool { return sock.Native && ln.path == "" }

// dropInKernel attaches, replaces or removes the socket filter of the listener. An
// unanswered client retransmits a second later and reaches the new listener or another node.
// Without the filter it would be reset, or hang in the backlog of a standby. The caller holds mu
// once the listener is published.
func (ln *listener) dropInKernel(filter sock.Filter) sock.Errno {
	if !ln.canFilter() || ln.dropping == filter {
		return 0
	}
	for _, fd := range ln.sockets() {
		if err := sock.SetFilter(fd, filter); err != 0 {
			return err
		}
	}
	ln.dropping = filter
	if filter == sock.DropNone {
		ln.filtered.Add(1)
	}
	return 0
}

// resetBacklog resets up to limit clients in the backlog; for UDP it discards datagrams.
func (ln *listener) resetBacklog(limit int) {
	if ln.udp {
		for _, fd := range ln.udpSockets {
			discard(fd, limit)
		}
		return
	}
	f := ln.frontend.Load()
	for range limit {
		fd, _, err := sock.Accept(ln.fd)
		switch err {
		case 0:
			sock.ResetOnClose(fd)
			sock.Close(fd)
			if f != nil {
				f.resetByStandby.Add(1)
			}
		case syscall.EAGAIN, syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EBADF, syscall.EINVAL, syscall.ENOTSOCK:
			return
		}
	}
}

// resetNewClient is accept on a node that stands by, or at a Unix socket of one that drains. It takes
// one client, since the node may be serving again before the next arrives.
func (l *loop) resetNewClient(ln *listener) {
	ln.resetBacklog(1)
	ln.resume(l.engine)
}

// resetAll resets all connections of the loop but the promoted ones, and
// the backlogs of its draining listeners.
func (l *loop) resetAll() {
	l.leavePromoted()
	for _, dl := range l.drainingListeners {
		dl.ln.resetBacklog(maxBacklog)
	}
	l.closeDraining(func(drainingListener) bool { return true })
	for _, s := range l.sessions { // first, so that their streams end with them
		s.entry.resetByStandby.Add(1)
		l.setCause(s.conn, NodeStandsBy)
		l.abort(s.conn)
	}
	l.idleServers.removeAll()
	var clients, servers []sock.FD
	l.conns.all(func(c *conn) {
		clients = c.half[clientSide].detach(clients)
		servers = c.half[serverSide].detach(servers)
		if !c.half[clientSide].is(isIdler) {
			c.frontend.resetByStandby.Add(1)
		}
		l.closeWithCause(c, NodeStandsBy)
	})
	closeAll(append(clients, servers...))
}

// detach takes the descriptor from h, sets it to reset on close, and appends it to fds.
func (h *half) detach(fds []sock.FD) []sock.FD {
	if h.fd < 0 {
		return fds
	}
	sock.ResetOnClose(h.fd) // now, in case the process exits before the close
	fds = append(fds, h.fd)
	h.fd = -1
	h.gen++
	return fds
}

// closeAll closes descriptors roughly in order. A close takes some ten microseconds, and one loop
// may have all the clients, so the work is spread over all CPUs.
func closeAll(fds []sock.FD) {
	const batch = 64
	var next atomic.Int64
	var wg sync.WaitGroup
	for range min(runtime.NumCPU(), (len(fds)+batch-1)/batch) {
		wg.Go(func() {
			for {
				from := int(next.Add(batch)) - batch
				if from >= len(fds) {
					return
				}
				for _, fd := range fds[from:min(from+batch, len(fds))] {
					sock.Close(fd)
				}
			}
		})
	}
	wg.Wait()
}
