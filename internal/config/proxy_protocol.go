package config

import "pen/state"

// proxyKeywords configure the PROXY protocol: a header at the start of a connection carries the
// client's address.
var proxyKeywords = []Keyword{
	{
		Name: "proxy_out", Kind: KindReplicated, Negatable: true, PerService: true, NotOriginal: true,
		Args: []Arg{{Name: "VERSION", Type: TypeEnum, Among: proxyHeaders[1:]}},
		Help: "send each client's address to the server in a PROXY header",
		Side: AtServers,
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			if s.No {
				return []state.Op{set(s, state.OptProxyOut, state.Int(int(state.ProxyOff)))}, nil
			}
			return enumOps(s, state.OptProxyOut, proxyHeaders), nil
		},
		reply: queryReply(func(s *state.Settings) string { return proxyHeaders[s.ProxyOut] }),
	},
	withNoList(state.OptProxyIn, state.OptProxyInList, notOriginal(listKeyword(state.OptProxyIn, state.OptProxyInList, "access list of the addresses that must send a PROXY header"))).
		with(Traits{Side: AtListener, Guards: true, WayToHaveBoth: "put the entries of both lists into one"}),
}

var proxyHeaders = state.OptProxyOut.Words()
