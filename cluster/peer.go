package cluster

import (
	"net/netip"
	"slices"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
)

// peer is what this node knows of another one: what that has said, and what was done about
// it here. What was seen of its process the elector knows.
type peer struct {
	peerReport
	removed     ident.ID     // the process that it was when this node, which led, has removed it; zero: it has not
	releaseConn *ReleaseConn // on which this node's guard can speak to it; nil: there is none
}

// peerReport is what another node has said last, and when this one heard it.
type peerReport struct {
	nodeReport
	hello         transport.Hello
	at            time.Time // zero: it was not heard
	eligibleSince time.Time // since when it has said without a break that it could hold the address; zero: it does not
}

func (h peerReport) heard() bool { return !h.at.IsZero() }

// rank is how it stands among those that could lead.
func (h peerReport) rank() election.Rank {
	return election.Rank{Witness: h.hello.Witness, Priority: int(h.hello.Priority)}
}

// updatePeer changes what is known of a node.
func (n *Node) updatePeer(id ident.ID, change func(*peer)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.peers[id]
	change(&p)
	n.peers[id] = p
}

// lastReport is what a node has said last.
func (n *Node) lastReport(id string) peerReport {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.peers[parseID(id)].peerReport
}

// isAlive reports whether a node still is that has said something: it was heard lately,
// and its port is not closed.
func (n *Node) isAlive(h peerReport) bool {
	if !h.heard() || time.Since(h.at) > 3*reportInterval {
		return false
	}
	c := n.core.Load()
	return c == nil || !c.elector.DiedSince(h.hello.Node.String(), h.at)
}

// parseID reads an id of raft's. One that is none is nobody's.
func parseID[T ~string](s T) ident.ID {
	id, _ := ident.Parse(string(s))
	return id
}

// readySince is since when a node that says something now has been ready without
// a break, given what it said before.
func readySince(was peerReport, boot ident.ID, eligible bool, now time.Time) time.Time {
	switch {
	case !eligible:
		return time.Time{}
	case was.eligibleSince.IsZero() || was.hello.Boot != boot || now.Sub(was.at) > 3*reportInterval:
		return now
	}
	return was.eligibleSince
}

// addrOf returns the newest address of a node.
func (n *Node) addrOf(id string) (netip.AddrPort, bool) {
	at := n.lastReport(id).hello.Addr
	return at, at.IsValid()
}

// peerAddrs are the addresses to be connected with.
func (n *Node) peerAddrs() []netip.AddrPort {
	var all []netip.AddrPort
	add := func(a netip.AddrPort) {
		if a.IsValid() && a != n.cfg.Self && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	for _, p := range n.peerList.Load().peers {
		add(p.Addr)
	}
	if c := n.core.Load(); c != nil {
		for _, s := range c.raft.GetConfiguration().Configuration().Servers {
			if a, ok := n.addrOf(string(s.ID)); ok {
				add(a)
			} else if a, err := netip.ParseAddrPort(string(s.Address)); err == nil {
				add(a)
			}
		}
	}
	return all
}
