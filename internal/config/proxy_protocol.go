package config

import "pen/state"

// proxyKeywords configure the PROXY protocol: a header at the start of a connection carries the
// client's address.
var proxyKeywords = []Keyword{
	{
		Name: "proxy_out", Kind: KindReplicated, Negatable: true, PerService: true, NotOriginal: true,
		Args: []Arg{{Name: "VERSION", Type: TypeEnum, Among: proxyHeaders[1:]}},
		Help: "send each client's address to the server in a PROXY header",
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			if s.No {
				return []state.Op{set(s, state.OptProxyOut, state.Int(int(state.ProxyOff)))}, nil
			}
			return enumOps(s, state.OptProxyOut, proxyHeaders), nil
		},
		reply: queryReply(func(s *state.Settings) string { return proxyHeaders[s.ProxyOut] }),
	},
	withNoList(state.OptProxyIn, state.OptProxyInList, notOriginal(listKeyword(state.OptProxyIn, state.OptProxyInList, "access list of the addresses that must send a PROXY header"))),
}

var proxyHeaders = state.OptProxyOut.Words()

// proxyHeader checks the PROXY protocol settings: invalid combinations, and lists that let any
// client claim any address.
func (c *checkRun) proxyHeader(s *state.Service) {
	if s.Protocol == state.UDP && s.ProxyOut == state.ProxyV1 {
		c.errorf(position{s.Name, "proxy_out", 0}, "proxy_out v1 is for protocol tcp: with datagrams each one begins with a header of version 2, use proxy_out v2")
	}
	if s.ProxyIn.None() {
		return
	}
	at := position{s.Name, "proxy_in", 0}
	c.listExists(at, "proxy_in", s.ProxyIn, "be believed")
	if list := c.View.List(s.ProxyIn); list != nil && len(list.Entries) == 0 && s.Listen.Path() == "" {
		c.warnf(at, "access list %v is empty, so every client must send a PROXY header, and can claim any address", s.ProxyIn)
	}
}
