package config

import "pen/state"

// followKeyword lets a service use the affinity table of another one.
var followKeyword = textKeyword(state.OptFollow, Arg{Name: "SERVICE", Type: TypeService}, "send clients to the machine that they use in another service").
	with(Traits{Side: AtServers})
