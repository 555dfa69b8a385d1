package proxy

import (
	"context"
	"net"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

// A loop accepts a TLS client and hands it to the goroutine engine, which can block during the
// handshake. Limits, connection numbers, descriptors and connection counts are shared by both.

// newGoroutineEngine returns the part of the engine that terminates TLS.
func newGoroutineEngine(e *engine) *netEngine {
	n := newNetEngine(e.engineShare)
	n.onFree = e.connFreed
	n.onBegin = func() { e.conns.Add(1) }
	n.onEnd = e.connClosed
	n.toLoop = e.handToLoop
	e.netEvictor.engine, n.onHalfClosed = n, e.netEvictor.add
	return n
}

// goroutineEngine returns the half of the engine that serves with goroutines.
func (e *engine) goroutineEngine() *netEngine { return e.goroutines }

// connFreed is called when the goroutine engine has freed capacity of f. If a listener is
// suspended, the first loop accepts as many waiting clients as fit.
func (e *engine) connFreed(f *frontend) {
	for _, ln := range f.listenersInUse() {
		if !ln.suspended.Load() {
			continue
		}
		if loops := e.runningLoops(); len(loops) > 0 {
			loops[0].post(func(l *loop) { l.requestAccept(f) })
		}
		return
	}
}

// handToGoroutines passes an admitted client to the goroutine engine.
func (l *loop) handToGoroutines(ctx context.Context, f *frontend, fd int32, client netip.AddrPort, counts *clientCounts) {
	l.engine.conns.Add(1)
	l.engine.goroutines.startConn(ctx, f, &acceptedConn{os.NewFile(uintptr(fd), "client"), client}, counts)
}

// acceptedConn wraps a socket that a loop has accepted as a net.Conn; an os.File uses Go's poller
// too. net.FileConn would duplicate the descriptor and make a dozen needless system calls, a
// twentieth of the cost of a handshake.
type acceptedConn struct {
	*os.File
	client netip.AddrPort // invalid for a Unix socket
}

// RemoteAddr returns the client's address.
func (a *acceptedConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(a.client) }

// LocalAddr returns the address that the client has connected to.
func (a *acceptedConn) LocalAddr() net.Addr {
	var local netip.AddrPort
	_ = a.control(func(fd int) error {
		local = localAddress(fd)
		return nil
	})
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(local.Addr().Unmap(), local.Port()))
}

// CloseWrite ends the stream to the client.
func (a *acceptedConn) CloseWrite() error {
	return a.control(func(fd int) error { return unix.Shutdown(fd, unix.SHUT_WR) })
}

// SetLinger sets SO_LINGER.
func (a *acceptedConn) SetLinger(seconds int) error {
	return a.control(func(fd int) error {
		return unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1, Linger: int32(seconds)})
	})
}

// SetKeepAliveConfig sets the TCP keepalive parameters.
func (a *acceptedConn) SetKeepAliveConfig(how net.KeepAliveConfig) error {
	return a.control(func(fd int) error {
		setFDKeepalive(fd, how)
		return nil
	})
}

// control calls f with the descriptor, unless it is closed.
func (a *acceptedConn) control(f func(fd int) error) error {
	raw, err := a.SyscallConn()
	if err != nil {
		return err
	}
	var result error
	if err := raw.Control(func(fd uintptr) { result = f(int(fd)) }); err != nil {
		return err
	}
	return result
}
