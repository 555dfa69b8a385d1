package simulation

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"pen/internal/base/wait"
	"pen/proxy"
)

const (
	latency    = 200 * time.Microsecond
	synRetry   = time.Second
	tcpTimeout = 15 * time.Second // of keepalive between nodes
)

// A stack is the sockets of a process, or of the clients. It is a cluster.Network and a
// proxy.Network. A cut is silent: datagrams are lost, and streams wait for its end.
type stack struct {
	site    *site
	machine *machine // nil: the clients
	addr    netip.Addr
	dead    bool
	streams map[*socket]bool
	tcp     map[netip.AddrPort]*socket // listeners
	udp     map[netip.AddrPort]*socket
}

func (s *site) newStack(m *machine, addr netip.Addr) *stack {
	return &stack{
		site: s, machine: m, addr: addr,
		streams: map[*socket]bool{}, tcp: map[netip.AddrPort]*socket{}, udp: map[netip.AddrPort]*socket{},
	}
}

// A socket is a listener, an end of a stream, or a UDP socket.
type socket struct {
	*stack
	local, remote netip.AddrPort
	datagrams     bool
	peer          *socket // of a stream; nil if that is a server
	inbox         []packet
	err           error // of all further calls
	deadline      time.Time
	cutAt         time.Time
	changed       sync.Cond
	alarm         *time.Timer
}

// A packet has data, a new connection, or the end of a stream.
type packet struct {
	due  time.Time
	from netip.AddrPort
	data []byte
	conn *socket
	end  error
}

func (k *stack) open(local, remote netip.AddrPort) *socket {
	k.site.ports++
	local = netip.AddrPortFrom(cmp.Or(local.Addr(), k.addr), cmp.Or(local.Port(), uint16(10000+k.site.ports%50000)))
	c := &socket{stack: k, local: local, remote: remote, changed: sync.Cond{L: &k.site.mu}}
	c.alarm = time.AfterFunc(time.Hour, c.changed.Broadcast)
	c.alarm.Stop()
	return c
}

func (k *stack) bind(table map[netip.AddrPort]*socket, at, to netip.AddrPort, datagrams bool) (*socket, error) {
	c := k.open(at, to)
	if table[c.local] != nil {
		return nil, syscall.EADDRINUSE
	}
	table[c.local], c.datagrams = c, datagrams
	return c, nil
}

func (k *stack) Listen(at netip.AddrPort) (net.Listener, error) {
	defer k.site.lock()()
	return k.bind(k.tcp, at, netip.AddrPort{}, false)
}

func (k *stack) ListenPacket(at netip.AddrPort) (net.PacketConn, error) {
	defer k.site.lock()()
	return k.bind(k.udp, at, netip.AddrPort{}, true)
}

func (k *stack) OpenUDP(at, to netip.AddrPort) (proxy.UDPConn, error) {
	defer k.site.lock()()
	return k.bind(k.udp, at, to, true)
}

func (k *stack) Dial(ctx context.Context, _ netip.Addr, to netip.AddrPort) (net.Conn, error) {
	defer k.site.lock()()
	for pause := 2 * latency; ; pause = synRetry {
		if k.site.unlocked(func() { wait.Sleep(ctx, pause) }); ctx.Err() != nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
		}
		if k.reaches(to.Addr()) {
			break
		}
	}
	if m := k.site.machineAt(to.Addr()); m != nil && !m.dead && m.tcp[to] != nil {
		return k.connect(m.tcp[to]), nil
	}
	if k.site.servers.accepts(to.Addr()) {
		return k.open(netip.AddrPort{}, to), nil
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
}

func (k *stack) connect(listener *socket) *socket {
	near := k.open(netip.AddrPort{}, listener.local)
	far := listener.open(listener.local, near.local)
	near.peer, far.peer, near.streams[near], far.streams[far] = far, near, true, true
	listener.deliver(packet{conn: far})
	return near
}

// reaches reports whether packets pass between this stack and an address. The way of the clients'
// packets is up to site.carrier.
func (k *stack) reaches(to netip.Addr) bool {
	switch other := k.site.machineAt(to); {
	case k.dead:
		return false
	case other != nil:
		return !other.off && k.machine.wiredTo(other)
	case serverNetwork.Contains(to):
		d := k.site.databaseAt(to)
		return k.machine.reachesServers() && (d == nil || !d.away)
	}
	return true
}

// die ends the streams. The other nodes learn of that when they reach the machine.
func (k *stack) die() {
	k.dead = true
	for c := range k.streams {
		c.close()
	}
}

// rewire lets the streams notice a change of the network.
func (k *stack) rewire() {
	for c := range k.streams {
		if k.reaches(c.remote.Addr()) {
			c.cutAt = time.Time{}
		} else if c.cutAt.IsZero() {
			c.cutAt = time.Now()
		}
		c.changed.Broadcast()
	}
}

func (c *socket) deliver(p packet) {
	if c != nil && c.err == nil {
		p.due = time.Now().Add(latency)
		if c.inbox = append(c.inbox, p); len(c.inbox) == 1 {
			c.alarm.Reset(latency)
		}
	}
}

// next waits until the first packet of the inbox has arrived.
func (c *socket) next() (*packet, error) {
	for c.err == nil {
		now, cut, wake := time.Now(), !c.cutAt.IsZero(), time.Time{}
		if cut {
			wake = c.cutAt.Add(tcpTimeout)
		} else if len(c.inbox) > 0 {
			wake = c.inbox[0].due
		}
		switch {
		case !c.deadline.IsZero() && !now.Before(c.deadline):
			return nil, os.ErrDeadlineExceeded
		case wake.IsZero(), !c.deadline.IsZero() && c.deadline.Before(wake):
			wake = c.deadline
		case now.Before(wake):
		case cut:
			return nil, syscall.ETIMEDOUT
		default:
			return &c.inbox[0], c.inbox[0].end
		}
		if !wake.IsZero() {
			c.alarm.Reset(wake.Sub(now))
		}
		c.changed.Wait()
	}
	return nil, c.err
}

func (c *socket) Accept() (net.Conn, error) {
	defer c.site.lock()()
	p, err := c.next()
	if err != nil {
		return nil, err
	}
	c.inbox = c.inbox[1:]
	return p.conn, nil
}

func (c *socket) ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error) {
	defer c.site.lock()()
	p, err := c.next()
	if err != nil {
		return 0, netip.AddrPort{}, err
	}
	n := copy(b, p.data)
	if p.data = p.data[n:]; len(p.data) == 0 || c.datagrams {
		c.inbox = c.inbox[1:]
	}
	return n, p.from, nil
}

func (c *socket) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	defer c.site.lock()()
	p, s := packet{from: c.local, data: bytes.Clone(b)}, c.site
	to = netip.AddrPortFrom(to.Addr().Unmap(), to.Port())
	switch m := s.machineAt(to.Addr()); {
	case c.err != nil:
		return 0, c.err
	case len(b) == 0:
	case c.peer != nil:
		c.peer.deliver(p)
	case !c.reaches(to.Addr()):
	case databaseNetwork.Contains(to.Addr()):
		c.deliver(packet{from: to, data: []byte(s.serveDatabase(to, string(b)))})
	case serverNetwork.Contains(to.Addr()):
		c.deliver(packet{from: to, data: s.servers.reply(c, b)})
	case m == nil:
		s.clients.udp[to].deliver(p)
	case !m.dead:
		m.udp[to].deliver(p)
	}
	return len(b), nil
}

func (c *socket) close() {
	if c.err != nil {
		return
	}
	if delete(c.streams, c); c.datagrams {
		delete(c.udp, c.local)
	} else if !c.remote.IsValid() {
		delete(c.tcp, c.local)
	}
	c.err = net.ErrClosed
	c.changed.Broadcast()
	c.peer.deliver(packet{end: io.EOF})
}

func (c *socket) Close() error {
	defer c.site.lock()()
	c.close()
	return nil
}

// CloseWrite sends EOF, which a server returns.
func (c *socket) CloseWrite() error {
	defer c.site.lock()()
	cmp.Or(c.peer, c).deliver(packet{end: io.EOF})
	return nil
}

func (c *socket) SetDeadline(t time.Time) error {
	defer c.site.lock()()
	// The proxy waits for a closing listener's backlog under a mutex, which would stop virtual time.
	if isListener := !c.datagrams && !c.remote.IsValid(); isListener && !t.IsZero() {
		t = time.Now()
	}
	c.deadline = t
	c.changed.Broadcast()
	return nil
}

func (c *socket) Read(b []byte) (int, error) {
	n, _, err := c.ReadFromUDPAddrPort(b)
	return n, err
}

func (c *socket) ReadFrom(b []byte) (int, net.Addr, error) {
	n, from, err := c.ReadFromUDPAddrPort(b)
	return n, net.UDPAddrFromAddrPort(from), err
}

func (c *socket) WriteTo(b []byte, to net.Addr) (int, error) {
	return c.WriteToUDPAddrPort(b, to.(*net.UDPAddr).AddrPort())
}

func (c *socket) Write(b []byte) (int, error)       { return c.WriteToUDPAddrPort(b, c.remote) }
func (c *socket) SetReadDeadline(t time.Time) error { return c.SetDeadline(t) }
func (c *socket) SetWriteDeadline(time.Time) error  { return nil } // writes never wait
func (c *socket) Addr() net.Addr                    { return c.LocalAddr() }
func (c *socket) LocalAddr() net.Addr               { return net.TCPAddrFromAddrPort(c.local) }
func (c *socket) RemoteAddr() net.Addr              { return net.TCPAddrFromAddrPort(c.remote) }
