package config

import (
	"slices"

	"pen/state"
)

var clientFromKeyword = parsedKeyword(state.OptClientFrom, true, "take the client's address from this header if the peer is in the access list",
	func(text string) error { _, err := state.ParseClientFrom(text); return err }, Arg{Name: "HEADER", public: true}, listArg)

// clientFrom reports a client_from that would trust no peer, or every peer, or that would refuse all visitors.
func (c *checkRun) clientFrom(s *state.Service) {
	from, at := s.HTTP.ClientFrom, position{s.Name, "client_from", 0}
	permits := func(e state.ACLEntry) bool { return e.Permit }
	permitsAll := func(e state.ACLEntry) bool { return e.Permit && e.Mask.IsUnspecified() }
	switch entries := EntriesOf(c.View, from.Proxies); {
	case c.broken || s.Listen.Text == "" || !s.HTTP.Heads || from.Header == "":
	case !slices.ContainsFunc(entries, permits):
		c.errorf(at, "client_from needs an access list with a permit entry: acl %v permit ADDRESS", from.Proxies)
	case slices.ContainsFunc(entries, permitsAll):
		c.warnf(at, "access list %v permits every address, so a client can claim any address in %s", from.Proxies, from.Header)
	case s.ClientACL == from.Proxies:
		c.warnf(at, "client_acl %v applies to the address in %s, so the visitors of these proxies get status 403: "+
			"to admit only the proxies, use a firewall or ssl_client_certificate", from.Proxies, from.Header)
	}
}
