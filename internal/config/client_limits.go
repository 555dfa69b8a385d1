package config

import (
	"slices"

	"pen/state"
)

// clientLimitKeywords limit the connections and requests of each client, and define how a client is
// identified.
var clientLimitKeywords = []Keyword{
	withNone(0, notOriginal(number(state.OptClientConnMax, count(1, maxConns), "maximum number of connections or UDP flows per client"))).
		with(Traits{Side: AtClients, Guards: true, Needs: []Need{NeedClientAddresses, NeedConnections}}),
	parsedKeyword(state.OptClientRate, true, "maximum rate of new connections per client",
		func(text string) error { _, err := state.ParseRate(text); return err }, Arg{Name: "N/SECONDS", public: true}).
		with(Traits{Side: AtClients, Guards: true, Needs: []Need{NeedClientAddresses, NeedConnections}}),
	parsedKeyword(state.OptRequestRate, true, "maximum rate of HTTP requests per client; with count, no request is refused",
		func(text string) error { _, err := state.ParseRequestRate(text); return err },
		Arg{Name: "N/SECONDS", public: true}, Arg{Name: "count", Type: TypeEnum, Among: []string{"count"}, Optional: true}).
		with(Traits{
			Side: AtClients, Guards: true, Needs: []Need{NeedClientAddresses}, Requires: NeedRequestsOrClientRate,
			WayToHaveBoth: "write the second limit as `path / request_rate N/SECONDS`",
		}),
	clientFromKeyword,
	parsedKeyword(state.OptClientPrefix, false, "prefix lengths that identify a client for its limits",
		func(text string) error { _, err := state.ParsePrefixLengths(text); return err }, Arg{Name: "IPV4", public: true}, Arg{Name: "IPV6", public: true}).
		with(Traits{Side: AtClients, Needs: []Need{NeedClientLimits}, Prepares: true}),
	withNoList(state.OptClientExempt, state.OptClientExemptList, notOriginal(listKeyword(state.OptClientExempt, state.OptClientExemptList, "access list of clients that are exempt from the limits per client"))).
		with(Traits{Side: AtClients, Needs: []Need{NeedClientLimits}, Prepares: true}),
}

// lacksEntrysConnMax reports whether s has `conn_max auto`, but gets clients from a service that has a number and
// no servers.
func lacksEntrysConnMax(v *state.View, s *state.Service) bool {
	return s.ConnMax == 0 && s.HasServers() && slices.ContainsFunc(v.Services, func(from *state.Service) bool {
		return from.ConnMax > 0 && from.Listen.Text != "" && !from.HasServers() && slices.Contains(v.Reachable(from), s)
	})
}

// lacksEntrysLimit reports whether s has servers and no client_conn_max, but gets clients from a service that has one.
func lacksEntrysLimit(v *state.View, s *state.Service) bool {
	return s.ClientLimits.ConnMax == 0 && s.HasServers() && slices.ContainsFunc(v.Services, func(from *state.Service) bool {
		return from.ClientLimits.ConnMax > 0 && from.Listen.Text != "" && slices.Contains(v.Reachable(from), s)
	})
}
