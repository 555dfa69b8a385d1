package config

import (
	"pen/state"
)

// queueKeywords configure the queue for clients that arrive while all servers are at their max.
var queueKeywords = []Keyword{
	withNone(0, notOriginal(number(state.OptQueue, count(1, state.MaxQueue), "number of clients that may wait while all servers are at their max"))).
		with(Traits{Side: AtServers, Awaits: NeedServerLimit}),
	milliseconds(state.OptQueueTimeout, "how long a client waits in the queue; fractions are allowed").
		with(Traits{Side: AtServers, Needs: []Need{NeedQueue}}),
}
