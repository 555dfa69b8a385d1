package cluster

import (
	"net/netip"
	"slices"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
)

// peer is what this node knows of another node: its last report, and local state about it. The
// elector tracks whether its process is alive.
type peer struct {
	peerReport
	removed     ident.ID     // its boot id when this node, as leader, removed it; zero: not removed
	releaseConn *ReleaseConn // for this node's guard; nil: none
}

// peerReport is another node's last report, and when it was received.
type peerReport struct {
	nodeReport
	hello         transport.Hello
	at            time.Time // zero: it was not heard
	eligibleSince time.Time // since when it has continuously reported being eligible; zero: it is not
}

func (h peerReport) heard() bool { return !h.at.IsZero() }

// rank returns the node's rank among the candidates for leader.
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

// lastReport returns a node's last report.
func (n *Node) lastReport(id string) peerReport {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.peers[parseID(id)].peerReport
}

// isAlive reports whether the sender of a report is alive: the report is recent, and its process
// has not been seen to exit since.
func (n *Node) isAlive(h peerReport) bool {
	if !h.heard() || time.Since(h.at) > 3*reportInterval {
		return false
	}
	c := n.core.Load()
	return c == nil || !c.elector.DiedSince(h.hello.Node.String(), h.at)
}

// parseID parses a raft server id. An invalid one yields the zero ID.
func parseID[T ~string](s T) ident.ID {
	id, _ := ident.Parse(string(s))
	return id
}

// readySince returns eligibleSince for a new report, given the previous one. A restart or a gap in
// the reports resets it.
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

// peerAddrs returns the addresses to keep connections to: the other listed nodes and raft members.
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
