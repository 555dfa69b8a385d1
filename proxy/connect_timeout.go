package proxy

import (
	"time"

	"pen/state"
)

// connectTimeout is how long a connect may take. loop_timeouts_linux.go and net_dial.go enforce it.
func connectTimeout(settings *state.Settings) time.Duration {
	return time.Duration(max(settings.Timeout, 1)) * time.Second
}

// connectTimeout is how long the connect to the server chosen may take.
func (sel *selection) connectTimeout(settings *state.Settings) time.Duration {
	if sel.stage == tryingMarked {
		return min(connectTimeout(settings), retryTimeout)
	}
	return connectTimeout(settings)
}
