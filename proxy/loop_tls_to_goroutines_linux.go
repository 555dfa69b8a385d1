package proxy

import (
	"context"
	"net"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

// A client that uses TLS is accepted by a loop and handed to goroutines, which can wait
// in a handshake. The engine owns both. Places, slots, descriptors and
// connections are counted once, for all.

// newGoroutineEngine returns the half of the engine that ends TLS.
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

// connFreed looks after the clients that wait for a place at f, after a goroutine has
// given one back: the first loop takes in as many as there are places for.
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

// handToGoroutines gives a client to the goroutines. Its place is taken, as in startConn.
func (l *loop) handToGoroutines(ctx context.Context, f *frontend, fd int32, client netip.AddrPort, counts *clientCounts) {
	l.engine.conns.Add(1)
	l.engine.goroutines.startConn(ctx, f, &acceptedConn{os.NewFile(uintptr(fd), "client"), client}, counts)
}

// acceptedConn is a socket that a loop has accepted, as a connection for goroutines: a
// file waits by Go's poller, too. Package net would duplicate the descriptor and ask
// and set a dozen things that are known and as they should be, which is a
// twentieth of what a handshake costs.
type acceptedConn struct {
	*os.File
	client netip.AddrPort // invalid for a Unix socket
}

// RemoteAddr returns the client's address.
func (a *acceptedConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(a.client) }

// LocalAddr asks for the address that the client has connected to.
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

// SetLinger says what becomes of bytes under way when it is closed.
func (a *acceptedConn) SetLinger(seconds int) error {
	return a.control(func(fd int) error {
		return unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1, Linger: int32(seconds)})
	})
}

// SetKeepAliveConfig says how the kernel asks whether the client is there.
func (a *acceptedConn) SetKeepAliveConfig(how net.KeepAliveConfig) error {
	return a.control(func(fd int) error {
		setFDKeepalive(fd, how)
		return nil
	})
}

// control does something with the descriptor, unless that is closed.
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
