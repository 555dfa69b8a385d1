package config

import "pen/state"

// serverTLSKeywords say how servers are talked to over TLS.
var serverTLSKeywords = []Keyword{
	enumWord(state.OptServerTLS, "use TLS to servers, also for health checks"),
	fileKeyword(state.OptServerTLSCAFile, "FILE", "CA certificates for verifying servers"),
	textKeyword(state.OptServerTLSName, Arg{Name: "NAME", Type: TypeHost}, "name that pen asks servers for (SNI)"),
}

// serverTLS reports ssl_servers in a service that cannot use it.
func (c *checkRun) serverTLS(s *state.Service) {
	if s.ServerTLS.Mode != state.ServerTLSOff && !state.OptServerTLS.HonouredBy(s.Engine()) {
		c.errorf(position{s.Name, "ssl_servers", 0}, "ssl_servers is for connections that pen makes: not with protocol udp or dsr_if")
	}
}
