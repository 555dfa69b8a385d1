package config

import (
	"slices"

	"pen/state"
)

// queueKeywords configure the queue for clients that arrive while all servers are at their max.
var queueKeywords = []Keyword{
	withNone(0, notOriginal(number(state.OptQueue, count(1, state.MaxQueue), "number of clients that may wait while all servers are at their max"))),
	milliseconds(state.OptQueueTimeout, "how long a client waits in the queue; fractions are allowed"),
}

// hasServerLimit reports whether a server of s can be full.
func hasServerLimit(s *state.Service) bool {
	for _, d := range s.Discoveries {
		if d.Soft > 0 {
			return true
		}
	}
	return slices.ContainsFunc(s.Servers, func(v state.Server) bool { return v.Soft > 0 })
}

// queue warns about a queue that could take all connection slots.
func (c *checkRun) queue(s *state.Service) {
	if c.hasConnMax(s) && s.Queue.Places >= s.ConnMax {
		c.warnf(position{s.Name, "queue", 0}, "queue %d: each queued client also uses one of the %d slots of conn_max", s.Queue.Places, s.ConnMax)
	}
}
