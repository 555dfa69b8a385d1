package config

import (
	"strings"
)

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
