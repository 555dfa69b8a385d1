package config

import "pen/state"

// httpKeywords say what servers are told about their clients in HTTP.
var httpKeywords = []Keyword{
	withDetails(onOff(state.OptHTTP, "tell servers their client's address and protocol in each HTTP request (option -H)"),
		"X-Forwarded-Proto and X-Forwarded-For; what clients send under these names is taken out, see http_forwarded",
		"a request that could be read in two ways ends the connection, see counters"),
	withDetails(notOriginal(onOff(state.OptHTTPReuse, "choose a server for each request, and share idle server connections among all clients")),
		"max, queue and wait then count requests in progress",
		"connections with proxy_out, transparent, NTLM, Negotiate or an upgrade are never shared"),
	{
		Name: "http_forwarded", Kind: KindReplicated, PerService: true, NotOriginal: true,
		Args: []Arg{{Name: "HOW", Type: TypeEnum, Among: forwardings}},
		Help: "what becomes of X-Forwarded-For and X-Forwarded-Proto that clients send",
		details: []string{
			"remove: they are taken out, and the truth is put in", "append: the address is put to the list that is there, the protocol stays",
			"keep: they stay, as in the original; only for clients that are trusted",
		},
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			return enumOps(s, state.OptForwarded, forwardings), nil
		},
		reply: func(s *Statement, v *state.View, _ *Local) string {
			if len(s.Args) > 0 {
				return ""
			}
			return line(forwardings[settings(s, v).HTTP.Forwarded])
		},
	},
}

var forwardings = state.OptForwarded.Words()

// http warns about HTTP settings without effect.
func (c *checks) http(s *state.Service) {
	if !s.HTTP.Heads {
		c.noEffect(s, "http", state.OptForwarded)
	}
}
