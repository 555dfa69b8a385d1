package proxy

import (
	"time"

	"pen/state"
)

// flowIdle is how long a flow lasts without traffic where idle_timeout says nothing:
// nobody ever says that it is over.
const flowIdle = 60 * time.Second

// idleTimeout returns how long a connection may be idle; 0: for ever.
func idleTimeout(settings *state.Settings) time.Duration {
	if settings.Protocol == state.UDP && settings.Idle <= 0 {
		return flowIdle
	}
	return time.Duration(max(settings.Idle, 0)) * time.Second
}
