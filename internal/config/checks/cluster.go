package checks

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"pen/internal/config"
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
	for _, k := range config.ClusterKeywords() {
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
		if slices.ContainsFunc(c.Local.Peers, func(p config.Peer) bool { return p.Addr.Addr() == ip }) {
			c.errorf(at, "vip %s is the address of a peer, which does not move", ip)
		}
		if seen[ip] {
			c.errorf(at, "vip %s is given twice", ip)
		}
		seen[ip] = true
		if i == config.MaxVIPs {
			c.errorf(at, "more than %d virtual addresses", config.MaxVIPs)
		}
	}
}

// peers checks the peer list as a whole.
func (c *checkRun) peers() {
	at, l := position{word: "peers"}, &c.Local
	if l.Self.IsValid() && !slices.ContainsFunc(l.Peers, func(p config.Peer) bool { return p.Addr == l.Self }) {
		c.errorf(position{word: "self"}, "self %s is not among the peers", config.Peer{Addr: l.Self})
	}
	var holders []config.Peer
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

// announce checks `announce route` and `announce exec`. It refuses the settings that work, or are safe,
// only with ARP.
func (c *checkRun) announce() {
	l, at := &c.Local, position{word: "announce"}
	if l.Announce.ByARP() {
		return
	}
	how := "announce " + l.Announce.Method()
	if l.Fallback() && (len(l.Anycast) == 0 || l.QuorumLoss != "") {
		c.errorf(at, "%s: fallback decides by ARP, and without it both of two peers could hold the addresses: add a witness on a third machine, or set `quorum_loss hold`", how)
	}
	if cmp.Or(l.Gateway, "auto") != "auto" {
		c.errorf(position{word: "gateway"}, "gateway is for fallback, which needs ARP: remove it, or %s", how)
	}
	for _, s := range c.View.Services {
		if config.Direct(s) {
			c.errorf(position{s.Name, "dsr_if", 0}, "dsr_if answers ARP for its address, and cannot be combined with %s", how)
		}
	}
	if l.Announce.Table == 0 {
		return
	}
	if len(l.Virtual()) == 0 && !c.broken {
		c.errorf(at, "announce route has nothing to announce: add `vip ADDR/32` or `anycast ADDR`")
	} else if l.RoutesUntracked() && !c.broken {
		c.warnf(at, "announce route without `track exec`: a node whose BGP session is down counts as serving; track /usr/share/pen/routing/bgp-session")
	}
	for i, v := range l.VIPs {
		at, ip := position{"", "vip", i}, v.Prefix.Addr()
		if ip.IsLinkLocalUnicast() {
			c.errorf(at, "vip %s is link-local, and no router forwards to it: it needs `announce arp`", ip)
		} else if !v.Prefix.IsSingleIP() {
			c.errorf(at, "vip %s: with announce route, neighbours in that subnet are not told when the address moves: take one outside all subnets, and write it as /%d", v.Prefix, ip.BitLen())
		}
	}
}

// anycast checks the addresses that all nodes serve at once.
func (c *checkRun) anycast() {
	l, first := &c.Local, position{word: "anycast"}
	if len(l.Anycast) == 0 {
		return
	}
	if l.Announce.Table == 0 && !c.broken {
		c.errorf(first, "anycast needs `announce route TABLE`: only a router can spread an address over several nodes")
	}
	if len(l.VIPs) > 0 {
		c.errorf(first, "anycast cannot be combined with vip: either all nodes serve or one does; run a second instance for the other addresses")
	}
	if l.Tracking.Serve {
		c.errorf(position{word: "track_all_down"}, "track_all_down serve cannot be combined with anycast, where each node decides by itself")
	}
	for i, ip := range l.Anycast {
		switch at := (position{"", "anycast", i}); {
		case slices.ContainsFunc(l.Peers, func(p config.Peer) bool { return p.Addr.Addr() == ip }):
			c.errorf(at, "anycast %s is the address of a peer", ip)
		case slices.Contains(l.Anycast[:i], ip):
			c.errorf(at, "anycast %s is given twice", ip)
		case i == config.MaxVIPs:
			c.errorf(at, "more than %d anycast addresses", config.MaxVIPs)
		}
	}
	for _, s := range c.View.Services {
		if len(s.Servers) > 1 && s.RemembersClients() && (s.Hash == state.HashOff || s.TakesWeightedTurns() || s.Weight || s.Prio) {
			c.warnf(position{s.Name, "listen", 0}, "anycast without hash, or with weight or prio: a new client that reaches two nodes at once may get two servers, until the nodes have told each other")
		}
		if s.Transparent && !s.Source.IsValid() {
			c.errorf(position{s.Name, "transparent", 0}, "transparent cannot be combined with anycast: a server's replies may be routed to another node; use proxy_out")
		}
		if slices.Contains(l.Anycast, s.Source) {
			c.errorf(position{s.Name, "source", 0}, "source %s is an anycast address: a server's replies may be routed to another node", s.Source)
		}
	}
}

// gateways refuses a gateway of a pair that stops answering when a node fails.
func (c *checkRun) gateways() {
	if !c.Local.Fallback() {
		return
	}
	for word := range strings.FieldsSeq(c.Local.Gateway) {
		ip, _ := netip.ParseAddr(word) // auto and none match no address
		if c.Local.IsVirtual(ip) || slices.ContainsFunc(c.Local.Peers, func(p config.Peer) bool { return p.Addr.Addr() == ip }) {
			c.refusef(position{word: "gateway"}, "gateway %s fails together with a node, so the other could not take over: name a third machine", word)
		}
	}
}
