package config

import "pen/state"

// httpKeywords say what servers are told about their clients in HTTP.
var httpKeywords = []Keyword{
	withDetails(onOff(state.OptHTTP, "parse HTTP, and add the client's address and protocol to each request (option -H)"),
		"the headers are X-Forwarded-For and X-Forwarded-Proto; those that clients send are removed, see http_forwarded",
		"an ambiguous request is refused and ends the connection; see counters"),
	withDetails(notOriginal(onOff(state.OptHTTPReuse, "choose a server for each request, and share idle server connections among all clients")),
		"the limits max and queue, and the command wait, then count requests in progress",
		"connections with proxy_out, transparent, NTLM, Negotiate or an upgrade are never shared"),
	withDetails(notOriginal(onOff(state.OptHTTPLog, "add a line for each request to the access log")),
		"it has method, host, path, status, bytes, server and times; the query is left out",
		"in a listening service it also covers the requests that are routed to others"),
	{
		Name: "http_forwarded", Kind: KindReplicated, PerService: true, NotOriginal: true,
		Args: []Arg{{Name: "HOW", Type: TypeEnum, Among: forwardings}},
		Help: "what happens to X-Forwarded-For and X-Forwarded-Proto headers that clients send",
		details: []string{
			"remove: they are replaced by the client's real address and protocol", "append: the address is appended to the list, and the protocol is kept",
			"keep: they pass unchanged, as in the original; use this only for trusted clients",
			"off: they pass unchanged, and pen does not add them where they are missing",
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
