package doctor

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"pen/internal/config"
	"pen/vip"
)

// noteTwoNetworks adds the note of twoNetworksNote for this node.
func (d *Doctor) noteTwoNetworks(r *Report) {
	others := d.others()
	if d.Routing != nil || len(others) != 1 {
		return
	}
	m := newMachine(d.Local(), d.View())
	links, _ := m.links() // the machine checks report these errors
	vips, _ := m.vips()
	gatewayLinks, _ := vip.GatewayLinks(m.vipConfig(), vip.ParseGateway(m.local.Gateway))
	linkTo := func(a netip.Addr) string { return linkTowards(links, a) }
	if text := m.twoNetworksNote(vips, others[0].Addr.Addr(), gatewayLinks, linkTo); text != "" {
		r.note(d.nodeName(), text)
	}
}

// twoNetworksNote warns a pair that reaches its peer through an interface which it also needs for
// servers or a virtual address, while a virtual address is on another; otherwise it returns "". A
// holder that loses the first interface has no quorum for a move, and keeps the addresses as long as a
// gateway answers. gatewayLinks is the result of vip.GatewayLinks. linkTo returns the interface that
// leads to an address, or "".
func (m *machine) twoNetworksNote(vips []heldAddress, peer netip.Addr, gatewayLinks []string, linkTo func(netip.Addr) string) string {
	if !m.local.Fallback() {
		return ""
	}
	inner := linkTo(peer)
	if inner == "" || releasesWithout(m.local.Tracking, inner) {
		return ""
	}
	i := slices.IndexFunc(vips, func(v heldAddress) bool { return v.link.Name != inner })
	if i < 0 || losesGatewayWith(inner, gatewayLinks) {
		return ""
	}
	var lost, remedy string
	switch {
	case slices.ContainsFunc(vips, func(v heldAddress) bool { return v.link.Name == inner }):
		lost = "its address there"
		remedy = "Put `peers` and every `gateway` on one network"
	case slices.ContainsFunc(m.serverAddresses(), func(a netip.Addr) bool { return linkTo(a) == inner }):
		lost = "servers"
		remedy = "Put `peers` on the clients' network"
	default:
		return ""
	}
	track := "`track link " + inner + "`"
	if m.local.Tracking.Serve {
		track += " with `track_all_down release`"
	}
	return fmt.Sprintf("if %s fails while this node is the holder, it loses the other node and %s, but keeps %s on %s: the pair does not fail over. "+
		"%s, or add a witness. Failing that, use %s, but never track a direct cable between the nodes, "+
		"or the survivor gives the address up when the other machine is off", inner, lost, vips[i].Prefix.Addr(), vips[i].link.Name, remedy, track)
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

// serverAddresses returns the IP addresses of the regular servers of all services, each once.
func (m *machine) serverAddresses() []netip.Addr {
	var all []netip.Addr
	for _, s := range m.view.Services {
		for i := range s.Servers {
			if v := &s.Servers[i]; v.Usable() && !v.Path() {
				all = append(all, v.IP)
			}
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// linkTowards returns the name of the interface that has the source address for packets to a, or "".
// Connecting a UDP socket looks the route up, and sends nothing.
func linkTowards(links []link, a netip.Addr) string {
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
	for _, l := range links {
		if slices.ContainsFunc(l.subnets, func(p netip.Prefix) bool { return p.Addr() == source.Addr() }) {
			return l.Name
		}
	}
	return ""
}
