// Package lan is an in-memory transport.Network for tests that run a real Mux in a synctest bubble.
package lan

import (
	"context"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// Net is an in-memory network. A partition blocks new dials and packets, and closes established
// connections.
type Net struct {
	Mu      sync.Mutex // guards what follows
	ports   map[netip.AddrPort]*Port
	sockets map[netip.AddrPort]*socket
	conns   map[*conn]struct{}
	Cut     func(a, b netip.Addr) bool
}

// New returns a Net without partitions.
func New() *Net {
	return &Net{
		ports:   map[netip.AddrPort]*Port{},
		sockets: map[netip.AddrPort]*socket{},
		conns:   map[*conn]struct{}{},
		Cut:     func(_, _ netip.Addr) bool { return false },
	}
}

// Partition blocks the traffic between all addresses for which cut returns true, and closes their
// connections. A nil cut heals the network.
func (l *Net) Partition(cut func(a, b netip.Addr) bool) {
	if cut == nil {
		cut = func(_, _ netip.Addr) bool { return false }
	}
	l.Mu.Lock()
	l.Cut = cut
	var gone []*conn
	for c := range l.conns {
		if cut(c.local.Addr(), c.remote.Addr()) {
			gone = append(gone, c)
		}
	}
	l.Mu.Unlock()
	for _, c := range gone {
		_ = c.Close()
	}
}

// Port is a listener on a Net.
type Port struct {
	lan    *Net
	at     netip.AddrPort
	queue  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// Listen implements transport.Network.
func (l *Net) Listen(at netip.AddrPort) (net.Listener, error) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if l.ports[at] != nil {
		return nil, syscall.EADDRINUSE
	}
	p := &Port{lan: l, at: at, queue: make(chan net.Conn, 64), closed: make(chan struct{})}
	l.ports[at] = p
	return p, nil
}

// Accept implements net.Listener.
func (p *Port) Accept() (net.Conn, error) {
	select {
	case c := <-p.queue:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. Like a kernel, it ends the connections that nobody has accepted.
func (p *Port) Close() error {
	p.once.Do(func() {
		p.lan.Mu.Lock()
		delete(p.lan.ports, p.at)
		p.lan.Mu.Unlock()
		close(p.closed)
	})
	p.dropQueue()
	return nil
}

// dropQueue closes the connections that wait for Accept.
func (p *Port) dropQueue() {
	for {
		select {
		case c := <-p.queue:
			_ = c.Close()
		default:
			return
		}
	}
}

// Addr implements net.Listener.
func (p *Port) Addr() net.Addr { return net.TCPAddrFromAddrPort(p.at) }

// Dial implements transport.Network.
func (l *Net) Dial(ctx context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error) {
	l.Mu.Lock()
	p, cut := l.ports[to], l.Cut(from, to.Addr())
	l.Mu.Unlock()
	fail := func(err error) error { return &net.OpError{Op: "dial", Net: "tcp", Err: err} }
	switch {
	case cut:
		<-ctx.Done()
		return nil, fail(ctx.Err())
	case p == nil:
		return nil, fail(os.NewSyscallError("connect", syscall.ECONNREFUSED))
	}
	a, b := net.Pipe()
	here, there := netip.AddrPortFrom(from, 40000), to
	ours, theirs := &conn{Conn: a, lan: l, local: here, remote: there},
		&conn{Conn: b, lan: l, local: there, remote: here}
	l.Mu.Lock()
	l.conns[ours], l.conns[theirs] = struct{}{}, struct{}{}
	l.Mu.Unlock()
	select {
	case p.queue <- theirs:
		select {
		case <-p.closed: // Close may have emptied the queue just before
			p.dropQueue()
		default:
		}
		return ours, nil
	case <-p.closed:
		_ = ours.Close()
		return nil, fail(os.NewSyscallError("connect", syscall.ECONNREFUSED))
	case <-ctx.Done():
		_ = ours.Close()
		return nil, fail(ctx.Err())
	}
}

type conn struct {
	net.Conn
	lan           *Net
	local, remote netip.AddrPort
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) Close() error {
	c.lan.Mu.Lock()
	delete(c.lan.conns, c)
	c.lan.Mu.Unlock()
	return c.Conn.Close()
}

type packet struct {
	b    []byte
	from netip.AddrPort
}

type socket struct {
	lan    *Net
	at     netip.AddrPort
	queue  chan packet
	closed chan struct{}
	once   sync.Once

	mu    sync.Mutex // guards what follows
	until time.Time
	moved chan struct{} // closed when the read deadline changes
}

// ListenPacket implements transport.Network.
func (l *Net) ListenPacket(at netip.AddrPort) (net.PacketConn, error) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if l.sockets[at] != nil {
		return nil, syscall.EADDRINUSE
	}
	s := &socket{
		lan:    l,
		at:     at,
		queue:  make(chan packet, 256),
		closed: make(chan struct{}),
		moved:  make(chan struct{}),
	}
	l.sockets[at] = s
	return s, nil
}

func (s *socket) ReadFrom(b []byte) (int, net.Addr, error) {
	for {
		s.mu.Lock()
		until, moved := s.until, s.moved
		s.mu.Unlock()
		var late <-chan time.Time
		if !until.IsZero() {
			late = time.After(time.Until(until))
		}
		select {
		case p := <-s.queue:
			return copy(b, p.b), net.UDPAddrFromAddrPort(p.from), nil
		case <-s.closed:
			return 0, nil, net.ErrClosed
		case <-late:
			return 0, nil, os.ErrDeadlineExceeded
		case <-moved:
		}
	}
}

func (s *socket) WriteTo(b []byte, to net.Addr) (int, error) {
	at := to.(*net.UDPAddr).AddrPort()
	at = netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
	s.lan.Mu.Lock()
	defer s.lan.Mu.Unlock()
	if s.lan.sockets[s.at] != s {
		return 0, net.ErrClosed
	}
	if other := s.lan.sockets[at]; other != nil && !s.lan.Cut(s.at.Addr(), at.Addr()) {
		select {
		case other.queue <- packet{append([]byte(nil), b...), s.at}:
		default:
		}
	}
	return len(b), nil
}

func (s *socket) Close() error {
	s.once.Do(func() {
		s.lan.Mu.Lock()
		delete(s.lan.sockets, s.at)
		s.lan.Mu.Unlock()
		close(s.closed)
	})
	return nil
}

func (s *socket) SetReadDeadline(t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.until = t
	close(s.moved)
	s.moved = make(chan struct{})
	return nil
}

func (s *socket) LocalAddr() net.Addr              { return net.UDPAddrFromAddrPort(s.at) }
func (s *socket) SetDeadline(t time.Time) error    { return s.SetReadDeadline(t) }
func (s *socket) SetWriteDeadline(time.Time) error { return nil }
