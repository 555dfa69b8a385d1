package config

import (
	"net/netip"
	"slices"

	"pen/internal/base/inet"
	"pen/state"
)

// cluster checks what the configuration says of a cluster.
func (c *checkRun) cluster() {
	l := &c.Local
	if !l.Clustered() {
		c.notClustered()
		return
	}
	c.clusterBasics()
	c.vips()
	c.announce()
	c.anycast()
	c.tracks()
	if len(l.Peers) > 0 {
		c.peers()
	}
}

// notClustered reports cluster keywords that are used without `cluster`.
func (c *checkRun) notClustered() {
	for _, k := range ClusterKeywords() {
		name := k.Name
		if _, explicit := c.positions[position{word: name}]; explicit && name != "cluster" && !c.broken {
			c.errorf(position{word: name}, "%s: only in a cluster: name it with `cluster NAME`", name)
		}
	}
}

// clusterBasics reports a missing key or peer list.
func (c *checkRun) clusterBasics() {
	at := position{word: "cluster"}
	if c.broken {
		return // the missing setting may be on a line that did not parse
	}
	if c.Local.ClusterKey == "" {
		c.errorf(at, "cluster %s has no key: make one with pen --genkey, and name its file with `cluster_key FILE`", c.Local.Cluster)
	}
	if len(c.Local.Peers) == 0 {
		c.errorf(at, "cluster %s has no nodes: list them all with `peers ADDR ADDR ADDR`", c.Local.Cluster)
	}
}

// vips checks the virtual addresses one by one.
func (c *checkRun) vips() {
	seen := map[netip.Addr]bool{}
	for i, v := range c.Local.VIPs {
		at, ip := position{"", "vip", i}, v.Prefix.Addr()
		if slices.ContainsFunc(c.Local.Peers, func(p Peer) bool { return p.Addr.Addr() == ip }) {
			c.errorf(at, "vip %s is the address of a peer, which does not move", ip)
		}
		if seen[ip] {
			c.errorf(at, "vip %s is given twice", ip)
		}
		seen[ip] = true
		if i == MaxVIPs {
			c.errorf(at, "more than %d virtual addresses", MaxVIPs)
		}
	}
}

// peers checks the peer list as a whole.
func (c *checkRun) peers() {
	at, l := position{word: "peers"}, &c.Local
	if l.Self.IsValid() && !slices.ContainsFunc(l.Peers, func(p Peer) bool { return p.Addr == l.Self }) {
		c.errorf(position{word: "self"}, "self %s is not among the peers", Peer{Addr: l.Self})
	}
	var holders []Peer
	for _, p := range l.Peers {
		if !p.Witness {
			holders = append(holders, p)
		}
	}
	n := len(l.Peers)
	switch {
	case len(holders) == 0:
		c.errorf(at, "all peers are witnesses: nobody can hold an address")
	case n == 1:
		c.warnf(at, "one peer: no other node can take over")
	case len(holders) == 1:
		c.warnf(at, "only %s can hold an address, the other peers are witnesses", holders[0].Addr.Addr())
	}
	if l.QuorumLoss == "fallback" && n != 2 {
		c.errorf(position{word: "quorum_loss"}, "quorum_loss fallback is for two peers, but there are %d: the others could form a quorum without this node; use `quorum_loss hold`", n)
	}
	if n == 2 && !l.Fallback() && len(l.Anycast) == 0 { // with anycast, a node serves without a quorum
		c.warnf(at, "two peers and quorum_loss hold: when one of them is dead, the other has no majority and nobody holds an address; add a witness on a third machine")
	}
	c.gateways()
}

// listenersConflict reports whether any bound addresses of two listeners conflict.
func (c *checkRun) listenersConflict(one, other state.Listen) bool {
	for _, l := range c.Local.BoundAddrs(one) {
		if slices.ContainsFunc(c.Local.BoundAddrs(other), func(m state.Listen) bool { return addrsConflict(l, m) }) {
			return true
		}
	}
	return false
}

// port reports a listener on the cluster port.
func (c *checkRun) port(at position, named string, l state.Listen) {
	if !c.Local.Clustered() || l.Path() != "" {
		return
	}
	for _, p := range c.Local.Peers {
		if c.listenersConflict(l, state.Listen{Text: p.Addr.String(), Addr: p.Addr}) {
			c.errorf(at, "%s conflicts with the cluster port %d", named, p.Addr.Port())
			return
		}
	}
}

// onlyLinkLocal warns about a listener that has no address to which it could be bound.
func (c *checkRun) onlyLinkLocal(at position, l state.Listen) {
	canBind := func(b state.Listen) bool { return !inet.NeedsZone(b.Addr.Addr()) }
	if s := c.View.Service(at.service); s != nil && !Direct(s) && !slices.ContainsFunc(c.Local.BoundAddrs(l), canBind) {
		c.warnf(at, "pen cannot listen on a link-local address alone: write listen :::%d", l.Addr.Port())
	}
}

// notVirtual warns about a listener that does not move with the virtual addresses.
func (c *checkRun) notVirtual(at position, l state.Listen) {
	ip := l.Addr.Addr()
	if len(c.Local.VIPs) == 0 ||
		!c.Local.Clustered() ||
		l.Path() != "" ||
		l.Bare() ||
		ip.IsUnspecified() ||
		c.Local.IsVirtual(ip) {
		return
	}
	if s := c.View.Service(at.service); s != nil && s.ServeStandby && ip.IsLoopback() {
		return // every node serves it
	}
	c.warnf(at, "%s is not a virtual address: it does not move to another node", l.Text)
}
