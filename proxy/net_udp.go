package proxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"pen/proxy/internal/localports"
	"pen/proxy/internal/proxyproto"
	"pen/proxy/internal/wait"
	"pen/state"
)

// udpListener is a listener of datagrams. A client's flow is a connection like
// others, whose client side is an udpPeer.
//
// It does what the event loops do, with two differences: there is no bound for one
// client alone, and a listener on all addresses answers from the one that the system
// chooses.
type udpListener struct {
	*net.UDPConn

	mu    sync.Mutex // guards peers
	peers map[udpClient]*udpPeer
}

// udpClient is who sends datagrams: a client's port, or a balancer's that speaks for one.
type udpClient struct {
	netip.AddrPort                // of the client
	via            netip.AddrPort // of the balancer; invalid: there is none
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
	local    netip.AddrPort // where the client has sent to, if a balancer has said that
	conn     *netConn       // set before anybody else sees the peer
	received chan []byte    // what has come and is not read
	gone     chan struct{}
	once     sync.Once
	released chan struct{} // closed when all that the flow had is given back
}

// inboxSize is how many datagrams wait for a flow's goroutine at most.
const inboxSize = 64

// Accept is not how datagrams are taken.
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

// Write sends a datagram. One that can not be sent is lost, as in a network.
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

// LocalAddr and what follows make it a net.Conn.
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

// flowFor returns the flow of a client, a new one if there is none or its server is
// not wanted any more. nil: there is no place.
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
			counts.uncount(client.Addr()) // until the flow is there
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
		f.failovers.Add(1)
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
	return v == nil || !open || c.frontend.mayStay(v, now)
}

// evict ends the flow of f that was used longest ago, and returns when it has given back what it
// had. It reports whether it did: the only flow stays.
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

// dialFlow connects to v from a port of its own. If this machine has none left, the flow that
// was used longest ago ends for it.
func (c *netConn) dialFlow(ctx context.Context, v *server, settings *state.Settings) (conn net.Conn, err error) {
	for range localports.MaxTries {
		conn, err = c.dialFrom(ctx, v, settings, 0)
		if !errors.Is(err, syscall.EAGAIN) && !isPortInUse(err) {
			return c.withDatagramHeader(conn, settings), err
		}
		if !c.engine.evict(ctx, c.frontend, c) {
			break
		}
	}
	return nil, syscall.EADDRNOTAVAIL
}

// withDatagramHeader lets each datagram to a server begin with a header, if it has to.
func (c *netConn) withDatagramHeader(conn net.Conn, settings *state.Settings) net.Conn {
	if conn == nil || c.raw == nil {
		return conn
	}
	header := datagramHeader(settings, proxyproto.Addrs{Client: addrPortOf(c.raw.RemoteAddr()), Local: addrPortOf(c.raw.LocalAddr())})
	if header == nil {
		return conn
	}
	return &behindHeader{Conn: conn, header: header}
}

// behindHeader is a connection on which everything that is written is a datagram behind a header.
type behindHeader struct {
	net.Conn
	header []byte
}

// Write sends the header and a datagram as one. If together they are more than a datagram can be,
// they are lost, as in a network.
func (h *behindHeader) Write(b []byte) (int, error) {
	n, err := h.Conn.Write(append(h.header[:len(h.header):len(h.header)], b...))
	if errors.Is(err, syscall.EMSGSIZE) {
		return len(b), nil
	}
	return max(n-len(h.header), 0), err
}

// flowFailed ends a flow. Whatever is wrong has been said by the server's side.
func (c *netConn) flowFailed(err error) {
	if serverUnreachable(err) {
		c.setCause(ServerUnreachable)
		c.frontend.flowFailed(c.server, plainError(err), c.engine.opts.Clock.At(time.Now()))
	}
	c.close()
}
