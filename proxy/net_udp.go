package proxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/backend"
	"pen/proxy/internal/localports"
	"pen/proxy/internal/proxyproto"
	"pen/state"
)

// udpListener is a UDP listener of the goroutine engine. Each flow is a netConn whose client side
// is a udpPeer.
//
// It differs from the loops in two ways: eviction ignores how many flows a client has, and a
// wildcard listener replies from the address that the system chooses.
type udpListener struct {
	*net.UDPConn

	mu    sync.Mutex // guards peers
	peers map[udpClient]*udpPeer
}

// udpClient identifies a flow: the client's address and port, and the proxy that forwards for it.
type udpClient struct {
	netip.AddrPort                // of the client
	via            netip.AddrPort // of the proxy that sent a PROXY header; invalid: none
}

// sender is where datagrams come from, and answers go.
func (c udpClient) sender() netip.AddrPort {
	if c.via.IsValid() {
		return c.via
	}
	return c.AddrPort
}

// udpPeer is the client side of a flow.
type udpPeer struct {
	packets  *udpListener
	client   udpClient
	local    netip.AddrPort // original destination, if a PROXY header gave it
	conn     *netConn       // set before the peer is published
	received chan []byte    // datagrams not yet read
	gone     chan struct{}
	once     sync.Once
	released chan struct{} // closed when the flow's resources are freed
}

// inboxSize is how many datagrams wait for a flow's goroutine at most.
const inboxSize = 64

// Accept is not supported; see receiveLoop.
func (*udpListener) Accept() (net.Conn, error) { return nil, errors.ErrUnsupported }

// Addr returns where the socket is.
func (u *udpListener) Addr() net.Addr { return u.LocalAddr() }

// Read returns the next datagram.
func (peer *udpPeer) Read(b []byte) (int, error) {
	select {
	case d := <-peer.received:
		return copy(b, d), nil
	case <-peer.gone:
		return 0, net.ErrClosed
	}
}

// Write sends a datagram. Errors are ignored, as UDP may lose datagrams.
func (peer *udpPeer) Write(b []byte) (int, error) {
	_, _ = peer.packets.WriteToUDPAddrPort(b, peer.client.sender())
	return len(b), nil
}

// Close ends the flow: the client's next datagram makes another one.
func (peer *udpPeer) Close() error {
	peer.once.Do(func() {
		peer.packets.mu.Lock()
		if peer.packets.peers[peer.client] == peer {
			delete(peer.packets.peers, peer.client)
		}
		peer.packets.mu.Unlock()
		close(peer.gone)
	})
	return nil
}

// LocalAddr returns the address that the client sends to.
func (peer *udpPeer) LocalAddr() net.Addr {
	if peer.local.IsValid() {
		return net.UDPAddrFromAddrPort(peer.local)
	}
	return peer.packets.LocalAddr()
}

// RemoteAddr returns the client's address.
func (peer *udpPeer) RemoteAddr() net.Addr { return net.UDPAddrFromAddrPort(peer.client.AddrPort) }

// SetDeadline does nothing, and so do the others.
func (*udpPeer) SetDeadline(time.Time) error { return nil }

// SetReadDeadline does nothing.
func (*udpPeer) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline does nothing.
func (*udpPeer) SetWriteDeadline(time.Time) error { return nil }

// openUDP opens a listener of datagrams.
func openUDP(network string, at netip.AddrPort) (net.Listener, error) {
	conn, err := net.ListenUDP("udp"+network[len("tcp"):], net.UDPAddrFromAddrPort(at))
	if err != nil {
		return nil, err
	}
	return &udpListener{UDPConn: conn, peers: map[udpClient]*udpPeer{}}, nil
}

// receiveLoop takes datagrams until ctx ends or ln is retired. Then its flows end.
func (e *netEngine) receiveLoop(ctx context.Context, ln *netListener) {
	u := ln.Listener.(*udpListener)
	buf := make([]byte, 64<<10)
	for ctx.Err() == nil && !ln.retired.Load() {
		n, sender, err := u.ReadFromUDPAddrPort(buf)
		switch {
		case err == nil:
		case errors.Is(err, net.ErrClosed), ctx.Err() != nil, ln.retired.Load():
			continue
		default:
			wait.Sleep(ctx, 5*time.Millisecond)
			continue
		}
		if sender.Port() == 0 || e.isStandby() {
			continue
		}
		f, client, datagram, local := ln.frontend.Load(), udpClient{AddrPort: sender}, buf[:n], netip.AddrPort{}
		if f.trustsProxyHeader(sender.Addr()) {
			a, rest, ok := f.readDatagramHeader(sender.Addr(), datagram)
			if !ok {
				continue
			}
			if datagram = rest; a.Known() {
				client, local = udpClient{a.Client, sender}, a.Local
			}
		}
		data := append([]byte(nil), datagram...)
		if peer := e.flowFor(ctx, f, u, client, local); peer != nil {
			select {
			case peer.received <- data:
			default:
				peer.conn.frontend.droppedDatagrams.Add(1)
			}
		}
	}
	u.mu.Lock()
	var rest []*udpPeer
	for _, peer := range u.peers {
		rest = append(rest, peer)
	}
	u.mu.Unlock()
	for _, peer := range rest {
		peer.conn.setCause(ListenerClosed)
		peer.conn.close()
	}
	e.listenerDone(ln)
}

// flowFor returns the client's flow. It opens a new one if there is none, or if the flow may not
// stay with its server. It returns nil if a limit prevents that.
func (e *netEngine) flowFor(ctx context.Context, f *frontend, u *udpListener, client udpClient, local netip.AddrPort) *udpPeer {
	u.mu.Lock()
	peer := u.peers[client]
	u.mu.Unlock()
	moved := false
	if peer != nil {
		if peer.conn.frontend == f && peer.conn.mayStay(e.opts.Clock.At(time.Now())) {
			return peer
		}
		peer.conn.setCause(Moved)
		peer.conn.close()
		moved = true
	}
	if !moved {
		counts, over := f.admitClient(client.Addr(), time.Now())
		if over != causeUnset {
			return nil
		} else if counts != nil {
			counts.uncount(client.Addr()) // counted again below, with the flow
		}
	}
	for e.admit(f) != shortOfNothing {
		if !e.evict(ctx, f, nil) {
			f.droppedFull.Add(1)
			return nil
		}
	}
	peer = &udpPeer{
		packets: u, client: client, local: local, received: make(chan []byte, inboxSize),
		gone: make(chan struct{}), released: make(chan struct{}),
	}
	if moved {
		f.backend.CountFailover()
	}
	u.mu.Lock()
	u.peers[client] = peer
	u.mu.Unlock()
	counts := f.countedClients(client.Addr())
	if counts != nil {
		counts.count(client.Addr())
	}
	e.startConn(ctx, f, peer, counts)
	return peer
}

// mayStay reports whether the flow may stay with the server that it has, or will get.
func (c *netConn) mayStay(now state.Time) bool {
	c.mu.Lock()
	v, open := c.server, c.open
	c.mu.Unlock()
	return v == nil || !open || c.frontend.backend.MayStay(v, now)
}

// evict closes the least recently used flow of f other than except, and waits until its resources
// are freed. It reports whether it did.
func (e *netEngine) evict(ctx context.Context, f *frontend, except *netConn) bool {
	var oldest *netConn
	for _, c := range e.connsOf(f) {
		if c.datagrams && c != except && (oldest == nil || c.active.Load() < oldest.active.Load()) {
			oldest = c
		}
	}
	if oldest == nil {
		return false
	}
	f.evicted.Add(1)
	oldest.setCause(Evicted)
	oldest.close()
	select {
	case <-oldest.raw.(*udpPeer).released:
		return true
	case <-ctx.Done():
		return false
	}
}

// dialFlow connects a new UDP socket to v. If no local port is free, it evicts the least recently
// used flow.
func (c *netConn) dialFlow(ctx context.Context, v *backend.Server, settings *state.Settings) (conn net.Conn, err error) {
	for range localports.MaxTries {
		conn, err = c.dialFromAnyPort(ctx, v, settings, fullHandshake)
		if !errors.Is(err, syscall.EAGAIN) && !isPortInUse(err) {
			return c.withDatagramHeader(conn, settings), err
		}
		if !c.engine.evict(ctx, c.frontend, c) {
			break
		}
	}
	return nil, syscall.EADDRNOTAVAIL
}

// withDatagramHeader wraps conn so that each datagram starts with a PROXY header, if configured.
func (c *netConn) withDatagramHeader(conn net.Conn, settings *state.Settings) net.Conn {
	if conn == nil || c.raw == nil {
		return conn
	}
	header := datagramHeader(settings, proxyproto.Addrs{Client: addrPortOf(c.raw.RemoteAddr()), Local: addrPortOf(c.raw.LocalAddr())})
	if header == nil {
		return conn
	}
	return &headerPrefixConn{Conn: conn, header: header}
}

// headerPrefixConn is a UDP connection that puts a header in front of each datagram.
type headerPrefixConn struct {
	net.Conn
	header []byte
}

// Write sends the header and b as one datagram. If that is too large, it is dropped silently.
func (h *headerPrefixConn) Write(b []byte) (int, error) {
	n, err := h.Conn.Write(append(h.header[:len(h.header):len(h.header)], b...))
	if errors.Is(err, syscall.EMSGSIZE) {
		return len(b), nil
	}
	return max(n-len(h.header), 0), err
}

// flowFailed closes a flow after an error on its server socket, and blames the server if it is
// unreachable.
func (c *netConn) flowFailed(err error) {
	if serverUnreachable(err) {
		c.setCause(ServerUnreachable)
		c.frontend.backend.FlowFailed(c.server, plainError(err), c.engine.opts.Clock.At(time.Now()))
	}
	c.close()
}

// serverUnreachable reports whether an error on a flow's socket comes from an ICMP message about
// the server. Other errors concern one datagram, or this machine.
func serverUnreachable(err error) bool {
	switch no, _ := errors.AsType[syscall.Errno](err); no {
	case syscall.ECONNREFUSED, syscall.EHOSTUNREACH, syscall.ENETUNREACH, syscall.EHOSTDOWN, syscall.ENOPROTOOPT, syscall.EACCES:
		return true
	}
	return false
}
