package cluster

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
	"pen/internal/ticks"
	"pen/internal/wait"
)

// serveReleases receives release messages from the guards of other nodes, and keeps connections
// open for this node's guard.
func (n *Node) serveReleases(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	each := perPeer{run: func(to netip.AddrPort) { n.maintainReleaseConn(ctx, to) }}
	defer each.running.Wait()
	for {
		each.start(n.peerAddrs())
		select {
		case <-time.After(ticks.Until(reportInterval)):
		case s, ok := <-n.streams.Accept(transport.PurposeRelease):
			if !ok {
				return
			}
			all.Go(func() { n.readRelease(ctx, s) })
		case <-ctx.Done():
			return
		}
	}
}

// readRelease reads one release message from a stream after leaving TLS. The message must match the
// node and boot id in the hello, which TLS authenticated.
func (n *Node) readRelease(ctx context.Context, s transport.Stream) {
	defer s.Close()
	c, _, err := s.UnwrapTLS()
	if err != nil {
		return
	}
	stop := context.AfterFunc(ctx, func() { s.Close() })
	defer stop()
	b := make([]byte, releaseSize)
	if _, err := io.ReadFull(c, b); err != nil {
		return
	}
	term := binary.BigEndian.Uint64(b[len(releaseMagic)+32:])
	if !slices.ContainsFunc(n.mux.Keys(), func(k transport.Key) bool { return hmac.Equal(b, releaseMessage(k, s.Hello.Node, s.Hello.Boot, term)) }) {
		n.log.Warn("invalid release message", "member", cmp.Or(s.Hello.Name, s.Hello.Node.String()), "addr", s.Hello.Addr)
		return
	}
	if k := n.core.Load(); k != nil {
		n.log.Info("address released by the guard of a peer", "member", cmp.Or(s.Hello.Name, s.Hello.Node.String()), "term", term)
		k.elector.OnRelease(election.Release{Term: term, From: s.Hello.Node.String()}, true)
		k.elector.RecordExit(s.Hello, election.AddressFree)
	}
}

// maintainReleaseConn keeps a plain TCP connection to a node open, redialling when it breaks.
func (n *Node) maintainReleaseConn(ctx context.Context, to netip.AddrPort) {
	for ctx.Err() == nil && slices.Contains(n.peerAddrs(), to) {
		if s, err := n.dialRelease(ctx, to); err == nil {
			n.offerReleaseConn(ctx, s)
		}
		wait.Sleep(ctx, n.HeartbeatTimeout())
	}
}

func (n *Node) dialRelease(ctx context.Context, to netip.AddrPort) (transport.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, max(time.Second, 3*n.HeartbeatTimeout()))
	defer cancel()
	return n.streams.Dial(ctx, to, transport.PurposeRelease)
}

// offerReleaseConn publishes a connection in ReleaseConns until the peer closes it. The peer never
// sends on it.
func (n *Node) offerReleaseConn(ctx context.Context, s transport.Stream) {
	defer s.Close()
	c, _, err := s.UnwrapTLS()
	if err != nil {
		return
	}
	stop := context.AfterFunc(ctx, func() { s.Close() })
	defer stop()
	id, own := s.Hello.Node, &ReleaseConn{Peer: s.Hello.Node, Conn: c}
	n.updatePeer(id, func(p *peer) { p.releaseConn = own })
	n.changed.Send()
	_, _ = c.Read(make([]byte, 1))
	n.updatePeer(id, func(p *peer) {
		if p.releaseConn == own {
			p.releaseConn = nil
		}
	})
	n.changed.Send()
}

// ReleaseConn is a plain TCP connection on which another process, the guard, can send this node's
// release message. See Node.ReleaseMessage.
type ReleaseConn struct {
	Peer ident.ID
	Conn net.Conn // a *net.TCPConn; the Node closes it
}

const releaseMagic = "pen released\n"

// ReleaseMessage returns the message that, sent on a ReleaseConn, declares that this node no longer
// answers for the address in that term. It can be prepared in advance but must be kept secret:
// anyone who has it can send it.
func (n *Node) ReleaseMessage(term uint64) []byte {
	h := n.mux.Hello()
	return releaseMessage(n.mux.Key(), h.Node, h.Boot, term)
}

func releaseMessage(key transport.Key, node, boot ident.ID, term uint64) []byte {
	b := append([]byte(releaseMagic), node[:]...)
	b = append(b, boot[:]...)
	b = binary.BigEndian.AppendUint64(b, term)
	mac := hmac.New(sha256.New, key.Derive("release", 32))
	mac.Write(b)
	return mac.Sum(b)
}

const releaseSize = len(releaseMagic) + 16 + 16 + 8 + sha256.Size

// ReleaseConns returns connections to the other nodes that have left TLS, so that another process
// can inherit them. The Node replaces them when they break, and closes them.
func (n *Node) ReleaseConns() []ReleaseConn {
	n.mu.Lock()
	defer n.mu.Unlock()
	var all []ReleaseConn
	for _, p := range n.peers {
		if p.releaseConn != nil {
			all = append(all, *p.releaseConn)
		}
	}
	return all
}
