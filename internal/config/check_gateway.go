package config

import (
	"net/netip"
	"slices"
	"strings"
)

// gateways refuses a gateway of a pair that stops answering when a node fails.
func (c *checkRun) gateways() {
	if !c.Local.Fallback() {
		return
	}
	for word := range strings.FieldsSeq(c.Local.Gateway) {
		ip, _ := netip.ParseAddr(word) // auto and none match no address
		if c.Local.IsVirtual(ip) || slices.ContainsFunc(c.Local.Peers, func(p Peer) bool { return p.Addr.Addr() == ip }) {
			c.refusef(position{word: "gateway"}, "gateway %s fails together with a node, so the other could not take over: name a third machine", word)
		}
	}
}

// ReliesOnOneGateway reports whether the survivor of this pair stops serving when a single other
// machine stops answering.
func (m Membership) ReliesOnOneGateway() bool {
	return m.Fallback() && len(m.VIPs) > 0 && m.Gateway != "none" && len(strings.Fields(m.Gateway)) < 2
}

// SuggestGateways writes comment lines that advise a two-node cluster to name two gateways. comment is
// a function such as Draft.Comment.
func SuggestGateways(comment func(service, text string)) {
	comment("", "While one node is off, the other serves only as long as a gateway answers.")
	comment("", "To outlast a restart of the router, also name another machine on the same switch:")
	comment("", "gateway ROUTER MACHINE")
}
