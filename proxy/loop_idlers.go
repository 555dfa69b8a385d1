package proxy

import (
	"net/netip"
	"slices"
	"syscall"
)

// An idler is a connection to a server without a client: a conn whose client half has no descriptor,
// and counts as having ended without sending anything. All idlers are in the first loop. An auth query
// has the flag isIdler too, but is no idler.

// adjustIdlers closes the idlers of f beyond want and, if mayAdd, starts those that are missing. It
// reports whether it has tried to start any.
func (e *engine) adjustIdlers(f *frontend, want int, mayAdd bool) (tried bool) {
	return slices.Contains(awaitLoops(e, func(l *loop) bool {
		if l.index > 0 {
			return false
		}
		missing := l.trimIdlers(f, want)
		if mayAdd {
			l.addIdlers(f, missing)
		}
		return mayAdd && missing > 0
	}), true)
}

// trimIdlers closes the idlers whose server was removed, and of the others it keeps the oldest want. It
// returns how many are missing.
func (l *loop) trimIdlers(f *frontend, want int) (missing int) {
	missing = want
	for _, c := range slices.Clone(f.idlers.all) {
		if missing > 0 && f.backend.Server(c.server.Index()) == c.server {
			missing--
		} else {
			l.abort(c)
		}
	}
	return missing
}

// addIdlers starts up to n idlers, while connection slots, descriptors and servers are available.
// It leaves half of pending_max for clients.
func (l *loop) addIdlers(f *frontend, n int) {
	limit := max(1, f.settings.Load().PendingMax/2)
	for range n {
		if l.stop || !l.engine.isServing() || f.backend.Pending() >= limit || !l.addIdler(f) {
			return
		}
	}
}

// addIdler starts one idler, and reports whether it could.
func (l *loop) addIdler(f *frontend) bool {
	if l.engine.admit(f) != shortOfNothing {
		return false
	}
	selection := f.backend.SelectForIdler(l.stateTime)
	v, ok := f.backend.NextNow(&selection, netip.Addr{}, l.stateTime)
	if !ok {
		l.engine.releaseAdmission(f)
		// A listener may have been suspended for lack of the connection slot that was just released.
		l.requestAccept(f)
		return false
	}
	l.engine.conns.Add(1)
	number := f.connNumbers.acquireAnyway()
	c := l.newConn(f, -1, netip.Addr{}, number, nil)
	c.half[clientSide].flags |= isIdler | readEnded
	c.selection = selection
	c.server = v
	f.idlers.all = append(f.idlers.all, c)
	if !l.dial(c) {
		l.connectNext(c)
	}
	return true
}

// serveIdler reads from an idler's server, and closes the idler when that connection ends. What the
// server sends is counted and discarded.
func (l *loop) serveIdler(c *conn) {
	serverHalf := &c.half[serverSide]
	n, err := l.recv(c, serverHalf, l.buf)
	switch {
	case n > 0:
		serverHalf.read += uint64(n)
		if l.dump != DumpOff {
			l.dumpData(c, serverSide, l.buf[:n])
		}
		l.queueTurn(c)
	case err != syscall.EAGAIN:
		l.abort(c)
	}
}

// closeIdler is the part of close that is particular to an idler.
func (l *loop) closeIdler(c *conn) {
	i := &c.frontend.idlers
	i.all = slices.DeleteFunc(i.all, func(other *conn) bool { return other == c })
	if c.phase == phaseOpen {
		i.open.Add(-1)
	}
	i.wakeup.Send()
}
