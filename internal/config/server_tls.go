package config

import "pen/state"

// serverTLSKeywords say how servers are talked to over TLS.
var serverTLSKeywords = []Keyword{
	enumWord(state.OptServerTLS, "use TLS to servers, also for health checks").
		with(Traits{Side: AtServers, Guards: true, Needs: []Need{NeedClientsLeft}, NeedsMachine: true}),
	fileKeyword(state.OptServerTLSCAFile, "FILE", "CA certificates for verifying servers").
		with(Traits{
			Side: AtServers, Guards: true, Needs: []Need{NeedServerTLS, NeedVerifiedServers}, NeedsMachine: true,
			WayToHaveBoth: "join both files into one",
		}),
	textKeyword(state.OptServerTLSName, Arg{Name: "NAME", Type: TypeHost}, "name that pen asks servers for (SNI)").
		with(Traits{Side: AtServers, Guards: true, Needs: []Need{NeedServerTLS}}),
}
