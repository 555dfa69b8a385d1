package proxy

import (
	"errors"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"pen/internal/base/unixsocket"
	"pen/proxy/internal/tally"
	"pen/state"
)

// listener is a listening socket and the service that it feeds.
type listener struct {
	listenAddr
	fd    int32
	id    int32 // identifies it in epoll events
	name  string
	bound netip.AddrPort // with the port that the kernel may have chosen
	file  os.FileInfo    // identifies the file of a Unix socket, see unlink

	virtual bool // a virtual address: may be on another node

	udpSockets  []int32       // UDP: one socket per loop; fd is the first
	floodStates []floodState  // UDP: one per loop
	domain      int           // UDP: address family
	anyAddr     bool          // UDP: bound to the wildcard address
	filtered    atomic.Uint32 // how often the drop filter has been removed

	frontend  atomic.Pointer[frontend] // nil: accepts nobody
	suspended atomic.Bool              // temporarily in no epoll set, see accept
	retired   atomic.Bool              // is about to be closed
	shared    bool                     // another process has the sockets as well; guarded by mu
	pause     atomic.Int64             // the last pause for lack of descriptors
	pauseLog  tally.LogLimiter         // limits the log of pauses

	mu         sync.Mutex // guards which epoll sets it is in
	registered bool
	dropping   dropFilter
	backlog    int
	noDelay    bool
}

// String returns the address that the listener is bound to.
func (ln *listener) String() string { return ln.name }

// open opens a listener that does not accept yet. others are the existing listeners of this
// process, one of which may overlap with it, see bind.
func (e *engine) open(at listenAddr, settings *state.Settings, others map[listenAddr]*listener) (*listener, error) {
	ln := &listener{listenAddr: at, fd: -1, backlog: settings.Backlog, noDelay: settings.NoDelay}
	ln.virtual = at.path == "" && e.opts.isVirtual(at.addr.Addr())
	filter := e.filterFor(ln)
	bind := ln.bind
	if at.udp {
		bind = func(overlapping []*listener, filter dropFilter) error {
			return ln.bindUDP(e.loopCount(), overlapping, filter)
		}
	}
	inherited, err := ln.inherit(e.opts.Inherited)
	if !inherited {
		err = bind(nil, filter)
	}
	if errors.Is(err, unix.EADDRINUSE) && at.path == "" {
		e.closeDrainingOn(at.addr.Port())
		err = bind(overlappingListeners(at, others), filter)
	}
	if err != nil {
		return nil, err
	}
	ln.bound = localAddress(int(ln.fd))
	e.forceFiles(int64(len(ln.sockets()) - 1)) // the first comes out of the reserve
	e.mu.Lock()
	e.lastID++
	ln.id = e.lastID
	e.updateListeners(func(all map[int32]*listener) { all[ln.id] = ln })
	e.mu.Unlock()
	ln.applyStandby(e)
	return ln, nil
}

// bind creates the socket and listens. overlapping are our own listeners that may conflict with it,
// as 0.0.0.0:80 does with 10.0.0.1:80. They share the port by SO_REUSEPORT only for the moment of
// the bind, so that no other process can take it. On a standby the drop filter is attached before
// listen, so no client is ever answered.
func (ln *listener) bind(overlapping []*listener, filter dropFilter) (err error) {
	domain := unix.AF_UNIX
	if ln.path == "" {
		domain = addressFamily(ln.addr)
	} else if err = unixsocket.RemoveStale(ln.path); err != nil {
		return err
	}
	fd, err := unix.Socket(domain, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			unix.Close(fd)
		}
	}()
	ln.fd = int32(fd)
	if domain == unix.AF_UNIX {
		return ln.bindPath(fd)
	}
	setFlag(ln.fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, true)
	// Accepted sockets inherit these options, which saves system calls.
	setFlag(ln.fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, true)
	setFDKeepalive(fd, defaultKeepalive)
	setFlag(ln.fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, ln.noDelay)
	if err = ln.prepareBind(fd, domain); err != nil {
		return err
	}
	defer sharePort(ln.fd, overlapping)()
	if err = unix.Bind(fd, socketAddress(ln.addr)); err != nil {
		return err
	}
	ln.dropping = dropNone
	_ = ln.dropInKernel(filter) // applyStandby retries, and logs a failure
	if err = unix.Listen(fd, ln.backlog); err != nil {
		return err
	}
	ln.name = localAddress(fd).String()
	return nil
}

// prepareBind sets IPV6_V6ONLY, and FREEBIND for a virtual address. That address is bound before
// this machine has it, because a failover leaves no time for a bind.
func (ln *listener) prepareBind(fd, domain int) error {
	if domain == unix.AF_INET6 {
		only := 1
		if ln.addr.Addr().IsUnspecified() || ln.addr.Addr().Is4In6() {
			only = 0
		}
		if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, only); err != nil {
			return err
		}
	}
	switch {
	case !ln.virtual:
		return nil
	case domain == unix.AF_INET:
		return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_FREEBIND, 1)
	}
	return unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_FREEBIND, 1)
}

func (ln *listener) bindPath(fd int) error {
	if err := unix.Bind(fd, &unix.SockaddrUnix{Name: ln.path}); err != nil {
		return err
	}
	ln.name = ln.path
	ln.file, _ = os.Lstat(ln.path)
	if err := unix.Listen(fd, ln.backlog); err != nil {
		ln.unlink()
		return err
	}
	return nil
}

// unlink removes the file of a Unix socket, if it still is the file that the
// listener made.
func (ln *listener) unlink() {
	if ln.file == nil {
		return
	}
	if now, err := os.Lstat(ln.path); err == nil && os.SameFile(now, ln.file) {
		os.Remove(ln.path)
	}
	ln.file = nil // the inode number may be reused
}

// overlappingListeners returns the listeners of ours on the same port.
func overlappingListeners(at listenAddr, all map[listenAddr]*listener) (overlapping []*listener) {
	for other, ln := range all {
		if other.path == "" && other.udp == at.udp && other.addr.Port() == at.addr.Port() {
			overlapping = append(overlapping, ln)
		}
	}
	return overlapping
}

// sharePort lets fd have the port of overlapping listeners until the function that it returns
// is called.
func sharePort(fd int32, overlapping []*listener) (stop func()) {
	settings := func(on bool) {
		for _, r := range overlapping {
			setFlag(r.fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, on)
		}
		if len(overlapping) > 0 {
			setFlag(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, on)
		}
	}
	settings(true)
	return func() { settings(false) }
}

func addressFamily(ap netip.AddrPort) int {
	if ap.Addr().Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func socketAddress(ap netip.AddrPort) unix.Sockaddr {
	if ap.Addr().Is4() {
		return &unix.SockaddrInet4{Port: int(ap.Port()), Addr: ap.Addr().As4()}
	}
	return &unix.SockaddrInet6{Port: int(ap.Port()), Addr: ap.Addr().As16(), ZoneId: zoneID(ap.Addr().Zone())}
}

func localAddress(fd int) netip.AddrPort {
	sa, err := unix.Getsockname(fd)
	if err != nil {
		return netip.AddrPort{}
	}
	switch sa := sa.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(sa.Addr), uint16(sa.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(sa.Addr), uint16(sa.Port))
	}
	return netip.AddrPort{}
}

// attachListener sends the clients of ln to f from now on, and applies f's listener settings.
func (e *engine) attachListener(ln *listener, f *frontend) {
	settings := f.settings.Load()
	ln.mu.Lock()
	if ln.backlog != settings.Backlog && !ln.udp {
		ln.backlog = settings.Backlog
		if err := unix.Listen(int(ln.fd), settings.Backlog); err != nil {
			e.log.Warn("changing the backlog", "listener", ln.name, "err", err)
		}
	}
	if ln.noDelay != settings.NoDelay && ln.path == "" && !ln.udp {
		ln.noDelay = settings.NoDelay
		setFlag(ln.fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, settings.NoDelay)
	}
	ln.mu.Unlock()
	ln.frontend.Store(f)
	ln.resume(e) // the limits may have been raised
	ln.register(e)
}

// register puts ln into the epoll set of every loop.
func (ln *listener) register(e *engine) {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	loops := e.runningLoops()
	if e.paused.Load() || ln.registered || ln.suspended.Load() || ln.retired.Load() || ln.frontend.Load() == nil || len(loops) == 0 {
		return
	}
	if e.standby.Load() && ln.dropping == dropAll {
		return
	}
	ln.registered = true
	for _, l := range loops {
		ev := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLEXCLUSIVE, Fd: listenerEvent, Pad: ln.id}
		if err := epollAdd(l.epoll, ln.socket(l), &ev); err != 0 {
			e.log.Error("watch listener", "listener", ln.name, "err", err)
		}
	}
}

// suspend takes ln out of every epoll set until resume.
func (ln *listener) suspend(e *engine) {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	ln.suspended.Store(true)
	ln.unregister(e)
}

func (ln *listener) unregister(e *engine) {
	if !ln.registered {
		return
	}
	ln.registered = false
	for _, l := range e.runningLoops() {
		epollDel(l.epoll, ln.socket(l))
	}
}

// resume ends a suspension.
func (ln *listener) resume(e *engine) {
	if ln.suspended.CompareAndSwap(true, false) {
		ln.register(e)
	}
}

// retire closes a listener asynchronously. Clients already in its backlog are accepted first; if
// they cannot be admitted yet, the listener stays open for a while, see drainingListener.
func (e *engine) retire(ln *listener) {
	f := ln.frontend.Load()
	ln.mu.Lock()
	ln.retired.Store(true)
	ln.unregister(e)
	shared := ln.shared
	if !shared {
		_ = ln.dropInKernel(dropAll) // or a connect between the last accept and the close is reset
	}
	ln.mu.Unlock()
	e.mu.Lock()
	e.updateListeners(func(all map[int32]*listener) { delete(all, ln.id) })
	e.mu.Unlock()
	// A loop may be about to use the descriptor. So every loop runs release, and the last one
	// closes the listener.
	loops := e.runningLoops()
	var left atomic.Int32
	left.Store(int32(len(loops)) + 1)
	release := func(l *loop) {
		if l != nil && ln.udp {
			l.endFlows(ln)
		}
		if left.Add(-1) > 0 {
			return
		}
		if l != nil && f != nil && !ln.udp && !shared && l.acceptRemaining(ln, f) {
			l.drainBacklog(ln, f)
			return
		}
		ln.close(e)
	}
	release(nil)
	for _, l := range loops {
		if !l.post(release) {
			release(nil)
		}
	}
}

// close frees the listener's sockets and socket file. No loop may be using it.
func (ln *listener) close(e *engine) {
	ln.unlink()
	for _, fd := range ln.sockets() {
		closeFD(fd)
	}
	e.releaseFiles(int64(len(ln.sockets()) - 1))
}
