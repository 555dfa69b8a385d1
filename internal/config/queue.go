package config

import "pen/state"

// queueKeywords are for clients that come while all servers have as many as they may.
var queueKeywords = []Keyword{
	withNone(0, notOriginal(number(state.OptQueue, count(1, state.MaxQueue), "number of clients that may wait while all servers are at their max"))),
	milliseconds(state.OptQueueTimeout, "how long a client waits in the queue; fractions are allowed"),
}

// queue warns about queue settings without effect.
func (c *checks) queue(s *state.Service) {
	at := position{s.Name, "queue", 0}
	full := false
	for i := range s.Servers {
		full = full || s.Servers[i].Soft > 0
	}
	for _, d := range s.Discoveries {
		full = full || d.Soft > 0
	}
	switch {
	case s.Queue.Places == 0:
		if s.Queue != state.Defaults().Queue {
			c.warnf(position{s.Name, "queue_timeout", 0}, "queue_timeout has no effect without queue")
		}
	case !full:
		c.warnf(at, "queue has no effect: no server has a max, so none is ever full")
	case c.hasConnMax(s) && s.Queue.Places >= s.ConnMax:
		c.warnf(at, "queue %d: each queued client also uses one of the %d slots of conn_max", s.Queue.Places, s.ConnMax)
	}
}
