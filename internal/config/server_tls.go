package config

import "pen/state"

// serverTLSKeywords say how servers are talked to over TLS.
var serverTLSKeywords = []Keyword{
	withDetails(enumWord(state.OptServerTLS, "talk TLS to servers, also in health checks"),
		"verify: their certificates have to be of a trusted authority, and for their name", "insecure: any certificate will do"),
	fileKeyword(state.OptServerTLSCAFile, "FILE", "authorities for servers' certificates, instead of the system's"),
	textKeyword(state.OptServerTLSName, Arg{Name: "NAME", Type: TypeHost}, "name of the servers in TLS (SNI), instead of the address of each"),
}

// serverTLS finds what does not go together with TLS to servers.
func (c *checks) serverTLS(s *state.Service) {
	at := position{s.Name, "ssl_servers", 0}
	switch {
	case s.ServerTLS.Mode == state.ServerTLSOff:
		c.noEffect(s, "ssl_servers", state.OptServerTLSCAFile, state.OptServerTLSName)
	case !state.OptServerTLS.HonouredBy(s.Engine()):
		c.errorf(at, "ssl_servers is for connections that pen makes: not with protocol udp or dsr_if")
	case s.ServerTLS.Mode == state.ServerTLSInsecure:
		c.noEffect(s, "ssl_servers verify", state.OptServerTLSCAFile)
	}
}
