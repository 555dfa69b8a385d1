package config

import "pen/state"

// serverTLSKeywords say how servers are talked to over TLS.
var serverTLSKeywords = []Keyword{
	enumWord(state.OptServerTLS, "use TLS to servers, also for health checks"),
	fileKeyword(state.OptServerTLSCAFile, "FILE", "CA certificates for verifying servers"),
	textKeyword(state.OptServerTLSName, Arg{Name: "NAME", Type: TypeHost}, "name that pen asks servers for (SNI)"),
}
