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

// flowIdle is the idle timeout of a UDP flow if idle_timeout is unset: UDP has no close.
const flowIdle = 60 * time.Second

// idleTimeout returns how long a connection may be idle; 0 means no limit.
func idleTimeout(settings *state.Settings) time.Duration {
	if settings.Protocol == state.UDP && settings.Idle <= 0 {
		return flowIdle
	}
	return time.Duration(max(settings.Idle, 0)) * time.Second
}

// Timeouts for request heads, and for the responses after an invalid request.
const (
	headTimeout     = 10 * time.Second // total for one head
	responseTimeout = 10 * time.Second // for the responses pending when a fault is found
)
