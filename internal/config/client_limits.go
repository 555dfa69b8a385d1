package config

import "pen/state"

// clientLimitKeywords limit the connections and requests of each client, and define how a client is
// identified.
var clientLimitKeywords = []Keyword{
	withNone(0, notOriginal(number(state.OptClientConnMax, count(1, maxConns), "maximum number of connections or UDP flows per client"))),
	parsedKeyword(state.OptClientRate, true, "maximum rate of new connections per client",
		func(text string) error { _, err := state.ParseRate(text); return err }, Arg{Name: "N/SECONDS", public: true}),
	parsedKeyword(state.OptRequestRate, true, "maximum rate of HTTP requests per client; with count, no request is refused",
		func(text string) error { _, err := state.ParseRequestRate(text); return err },
		Arg{Name: "N/SECONDS", public: true}, Arg{Name: "count", Type: TypeEnum, Among: []string{"count"}, Optional: true}),
	clientFromKeyword,
	parsedKeyword(state.OptClientPrefix, false, "prefix lengths that identify a client for its limits",
		func(text string) error { _, err := state.ParsePrefixLengths(text); return err }, Arg{Name: "IPV4", public: true}, Arg{Name: "IPV6", public: true}),
	withNoList(state.OptClientExempt, state.OptClientExemptList, notOriginal(listKeyword(state.OptClientExempt, state.OptClientExemptList, "access list of clients that are exempt from the limits per client"))),
}

// clientLimits reports a limit that limits nothing, and an exemption list that exempts every client.
func (c *checks) clientLimits(s *state.Service) {
	l := &s.ClientLimits
	exempt := position{s.Name, "client_exempt_acl", 0}
	limited := l.Any() || s.LimitsRequests()
	if !l.Exempt.None() {
		c.listExists(exempt, "client_exempt_acl", l.Exempt, "be without limits")
		if list := c.View.List(l.Exempt); list != nil && len(list.Entries) == 0 && limited {
			c.refusef(exempt, "access list %v is empty, so it permits everybody, and nobody has limits: add entries, or remove client_exempt_acl", l.Exempt)
		}
	}
	if limited && c.hasConnMax(s) && l.ConnMax >= s.ConnMax {
		c.warnf(position{s.Name, "client_conn_max", 0}, "client_conn_max %d: one client can take all %d connections of the service", l.ConnMax, s.ConnMax)
	}
}
