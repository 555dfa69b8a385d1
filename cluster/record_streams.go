package cluster

import (
	"context"
	"errors"
	"net"

	"pen/cluster/internal/transport"
)

// ErrNotAlive says that a node has exited, or has not reported for a while.
var ErrNotAlive = errors.New("it does not answer")

// RecordPeers returns the members to which connection records may be sent: all but this node and the
// known witnesses. A member's value in the map is nil if DialRecords would try to connect to the
// member, and otherwise ErrNotAlive.
func (n *Node) RecordPeers() map[ID]error {
	c := n.core.Load()
	if c == nil {
		return nil
	}
	all := map[ID]error{}
	for _, s := range c.servers() {
		if p := n.peers.get(string(s.ID)); string(s.ID) != c.id && !p.hello.Witness {
			all[parseID(s.ID)] = p.takesRecords()
		}
	}
	return all
}

// takesRecords returns why no stream of connection records can be opened to the peer, or nil.
func (p peer) takesRecords() error {
	if !p.alive() {
		return ErrNotAlive
	}
	return nil
}

// DialRecords opens an authenticated stream to another node, which gets it from AcceptRecords. What
// it carries is up to the daemon. It fails at once with ErrNotAlive, and otherwise
// takes three seconds at most. The caller closes the stream.
func (n *Node) DialRecords(ctx context.Context, to ID) (net.Conn, error) {
	p := n.peers.get(to.String())
	if err := p.takesRecords(); err != nil {
		return nil, err
	}
	s, err := n.streams.Dial(ctx, p.hello.Addr, transport.PurposeRecords)
	if err != nil {
		return nil, err
	}
	if s.Hello.Node != to {
		s.Close()
		return nil, errors.New("another node is at its address")
	}
	return s.Conn, nil
}

// AcceptRecords waits for the next stream that another node has opened with DialRecords. It fails
// only when ctx or Run has ended. The caller closes the stream.
func (n *Node) AcceptRecords(ctx context.Context) (from ID, c net.Conn, err error) {
	select {
	case s, ok := <-n.streams.Accept(transport.PurposeRecords):
		if !ok {
			return ID{}, nil, errStopping
		}
		return s.Hello.Node, s.Conn, nil
	case <-ctx.Done():
		return ID{}, nil, ctx.Err()
	}
}
