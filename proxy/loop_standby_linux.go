package proxy

import (
	"cmp"
	"errors"
	"math"
	"runtime"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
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
	e.mu.Lock() // no listener is closed meanwhile
	defer e.mu.Unlock()
	var client sockaddr
	for _, ln := range *e.listeners.Load() {
		ln.resetBacklog(&client, maxBacklog)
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
	var err errno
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

// dropFilter says which packets to a listener the kernel drops.
type dropFilter uint8

const (
	dropNone dropFilter = iota
	dropSYN             // only those that begin a connection, unless they come from this machine
	dropAll
)

// dropPrograms are the filters' programs. That of a TCP socket sees a packet from its TCP header on.
var dropPrograms = [...][]unix.SockFilter{
	dropAll: {{Code: unix.BPF_RET | unix.BPF_K}},
	dropSYN: {
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: 13},    // the flags
		{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: 0x12}, // SYN and ACK
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: 0x02, Jf: 3},
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: 1<<32 - 0x1000 + 28}, // SKF_AD_OFF + SKF_AD_HATYPE
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.ARPHRD_LOOPBACK, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K},
		{Code: unix.BPF_RET | unix.BPF_K, K: math.MaxUint32},
	},
}

// filterFor returns the filter that ln needs in the engine's mode. A draining node opens a flow
// for any datagram that reaches it: its sender may have had one until a moment ago.
func (e *engine) filterFor(ln *listener) dropFilter {
	switch {
	case e.standby.Load():
		return dropAll
	case e.movedAway.Load() && !ln.udp:
		return dropSYN
	}
	return dropNone
}

// dropInKernel attaches, replaces or removes the socket filter of the listener. An
// unanswered client retransmits a second later and reaches the new listener or another node.
// Without the filter it would be reset, or hang in the backlog of a standby. The caller holds mu
// once the listener is published.
func (ln *listener) dropInKernel(filter dropFilter) errno {
	if ln.path != "" || ln.dropping == filter {
		return 0
	}
	for _, fd := range ln.sockets() {
		if err := setDropFilter(int(fd), filter); err != nil && (filter != dropNone || !errors.Is(err, unix.ENOENT)) {
			no, _ := errors.AsType[errno](err) // setsockopt fails with an errno
			return cmp.Or(no, unix.EINVAL)
		}
	}
	ln.dropping = filter
	if filter == dropNone {
		ln.filtered.Add(1)
	}
	return 0
}

// setDropFilter attaches, replaces or removes the filter of a socket.
func setDropFilter(fd int, filter dropFilter) error {
	if program := dropPrograms[filter]; program != nil {
		return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})
	}
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0)
}

// resetBacklog resets up to limit clients in the backlog; for UDP it discards datagrams. client is
// scratch space for accept.
func (ln *listener) resetBacklog(client *sockaddr, limit int) {
	if ln.udp {
		for _, fd := range ln.udpSockets {
			discard(fd, limit)
		}
		return
	}
	f := ln.frontend.Load()
	for range limit {
		fd, err := accept(ln.fd, client)
		switch err {
		case 0:
			resetOnClose(fd)
			closeFD(fd)
			if f != nil {
				f.resetByStandby.Add(1)
			}
		case unix.EAGAIN, unix.EMFILE, unix.ENFILE, unix.ENOBUFS, unix.ENOMEM, unix.EBADF, unix.EINVAL, unix.ENOTSOCK:
			return
		}
	}
}

// resetNewClients is accept on a node that stands by, or at a Unix socket of one that drains.
func (l *loop) resetNewClients(ln *listener, f *frontend) {
	ln.resetBacklog(&l.addr, f.settings.Load().AcceptMax)
	ln.resume(l.engine)
}

// resetAll resets all connections of the loop but the promoted ones, and
// the backlogs of its draining listeners.
func (l *loop) resetAll() {
	l.leavePromoted()
	for _, dl := range l.drainingListeners {
		dl.ln.resetBacklog(&l.addr, maxBacklog)
	}
	l.closeDraining(func(drainingListener) bool { return true })
	for _, s := range l.sessions { // first, so that their streams end with them
		s.entry.resetByStandby.Add(1)
		l.setCause(s.conn, NodeStandsBy)
		l.abort(s.conn)
	}
	l.idleServers.removeAll()
	var clients, servers []int32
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
func (h *half) detach(fds []int32) []int32 {
	if h.fd < 0 {
		return fds
	}
	resetOnClose(h.fd) // now, in case the process exits before the close
	fds = append(fds, h.fd)
	h.fd = -1
	h.gen++
	return fds
}

// closeAll closes descriptors roughly in order. A close takes some ten microseconds, and one loop
// may have all the clients, so the work is spread over all CPUs.
func closeAll(fds []int32) {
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
					closeFD(fd)
				}
			}
		})
	}
	wg.Wait()
}
