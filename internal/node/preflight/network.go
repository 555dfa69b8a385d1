package preflight

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"pen/internal/config"
	"pen/internal/node/self"
	"pen/state"
	"pen/vip"
)

// networkFaults returns what makes a cluster unsafe on this machine's networks. The findings are strict, since
// such a site serves until something fails.
func networkFaults(s *subject) (all []config.Problem) {
	l := s.local
	if !l.Clustered() || len(l.Virtual()) == 0 || s.SkipInterfaces {
		return nil
	}
	me, err := self.Of(l)
	if err != nil || me.Witness { // clusterProblems reports the error
		return nil
	}
	word := "vip"
	if len(l.Anycast) > 0 {
		word = "anycast"
	}
	for i, a := range l.Virtual() {
		if err := CheckNotRouter(a); err != nil {
			all = append(all, config.Problem{Keyword: word, Index: i, Err: err, Strict: true})
		}
	}
	if !l.Fallback() || !l.Announce.ByARP() {
		return all
	}
	links := readLinks()
	gatewayLinks, _ := vip.GatewayLinks(s.Addresses(l)) // clusterProblems reports the error
	if err := checkPair(l, s.view, network{gatewayLinks, links.towards, links.onSubnetOf}); err != nil {
		all = append(all, config.Problem{Keyword: "peers", Err: err, Strict: true})
	}
	return all
}

// A network says which interfaces a node uses. An unknown interface is "".
type network struct {
	gatewayLinks []string                // see vip.GatewayLinks
	linkTo       func(netip.Addr) string // the interface that leads to another machine
	linkOf       func(netip.Addr) string // the interface whose subnet has an address
}

// checkPair returns an error if a node of a pair reaches the other through an interface that it also needs for
// servers or a virtual address, while a virtual address is on another. A holder that loses the first interface
// has no quorum for a move, and keeps the addresses as long as a gateway answers.
func checkPair(l *config.Local, v *state.View, n network) error {
	if !l.Fallback() {
		return nil
	}
	first, last := l.Peers[0].Addr.Addr(), l.Peers[len(l.Peers)-1].Addr.Addr()
	inner := cmp.Or(n.linkTo(first), n.linkTo(last))
	if inner == "" || releasesWithout(l.Tracking, inner) || losesGatewayWith(inner, n.gatewayLinks) {
		return nil
	}
	linkOf := func(a config.VIP) string { return cmp.Or(a.Link, n.linkOf(a.Prefix.Addr())) }
	i := slices.IndexFunc(l.VIPs, func(a config.VIP) bool { return linkOf(a) != inner && linkOf(a) != "" })
	if i < 0 {
		return nil
	}
	var lost, remedy string
	switch {
	case slices.ContainsFunc(l.VIPs, func(a config.VIP) bool { return linkOf(a) == inner }):
		lost = "its address there"
		remedy = "Put `peers` and every `gateway` on one network"
	case slices.ContainsFunc(thirdMachines(l, v), func(a netip.Addr) bool { return n.linkTo(a) == inner }):
		lost = "servers"
		remedy = "Put `peers` on the clients' network"
	default:
		return nil
	}
	track := "`track link " + inner + "`"
	if l.Tracking.Serve {
		track += " with `track_all_down release`"
	}
	return fmt.Errorf("if %s fails while this node is the holder, it loses the other node and %s, but keeps %s on %s: the pair does not fail over. "+
		"%s, or add a witness. Failing that, use %s, but never track a direct cable between the nodes, "+
		"or the survivor gives the address up when the other machine is off", inner, lost, l.VIPs[i].Prefix.Addr(), linkOf(l.VIPs[i]), remedy, track)
}

// losesGatewayWith reports whether all gateways are asked on that interface, so that a holder in
// fallback gives the addresses up when it fails.
func losesGatewayWith(link string, gatewayLinks []string) bool {
	return len(gatewayLinks) > 0 && !slices.ContainsFunc(gatewayLinks, func(l string) bool { return l != link })
}

// releasesWithout reports whether a node gives the addresses up when it loses that interface.
func releasesWithout(t config.Tracking, link string) bool {
	return !t.Serve && slices.ContainsFunc(t.Tracks, func(track config.Track) bool { return track.Link == link })
}

// thirdMachines returns the addresses of the regular servers that are no peers, each once.
func thirdMachines(l *config.Local, view *state.View) []netip.Addr {
	var all []netip.Addr
	for _, s := range view.Services {
		for i := range s.Servers {
			if v := &s.Servers[i]; v.Usable() && !v.Path() && !config.CanHold(l.Peers, v.IP) {
				all = append(all, v.IP)
			}
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// A link is an address of an interface, with the length of its subnet.
type link struct {
	name string
	addr netip.Prefix
}

type links []link

// readLinks returns the addresses of the interfaces that are up, as far as they can be read.
func readLinks() (all links) {
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		if i.Flags&net.FlagUp == 0 || i.Flags&net.FlagLoopback != 0 {
			continue
		}
		addrs, _ := i.Addrs()
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil && !p.IsSingleIP() {
				all = append(all, link{i.Name, p})
			}
		}
	}
	return all
}

// onSubnetOf returns the interface with the smallest subnet that has a, or "".
func (all links) onSubnetOf(a netip.Addr) string {
	var best link
	for _, l := range all {
		if l.addr.Contains(a) && l.addr.Bits() > best.addr.Bits() {
			best = l
		}
	}
	return best.name
}

// towards returns the interface that has the source address for packets to a, or "". Connecting a UDP socket
// looks the route up, and sends nothing.
func (all links) towards(a netip.Addr) string {
	const anyPort = 9
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, anyPort)))
	if err != nil {
		return ""
	}
	defer c.Close()
	source, err := netip.ParseAddrPort(c.LocalAddr().String())
	if err != nil || source.Addr() == a { // a is on this machine
		return ""
	}
	for _, l := range all {
		if l.addr.Addr() == source.Addr() {
			return l.name
		}
	}
	return ""
}
