package config

import "pen/state"

// serverTLSKeywords say how servers are talked to over TLS.
var serverTLSKeywords = []Keyword{
	enumWord(state.OptServerTLS, "use TLS to servers, also for health checks"),
	fileKeyword(state.OptServerTLSCAFile, "FILE", "CA certificates for verifying servers"),
	textKeyword(state.OptServerTLSName, Arg{Name: "NAME", Type: TypeHost}, "name that pen asks servers for (SNI)"),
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
