package proxy

import (
	"net/netip"
	"time"

	"pen/state"
)

// The accounting of one connect to a selected server, from the reservation to its release.

// target is a server to connect to, with a connection reserved on it. The attempt must end with
// exactly one of connected, failed and cancelAttempt.
type target struct {
	server *server
	source netip.Addr // local address to connect from; invalid: the kernel's choice
}

// attempt starts an attempt on an eligible server on which a connection is reserved.
func (s *service) attempt(cfg *serviceConfig, sel *selection, v *server, now state.Time) target {
	if cfg.ignoresMark(sel, v, now) {
		sel.stage = tryingMarked
		v.clearableMark.Store(v.failedAt.Load())
	}
	return s.countAttempt(sel, cfg.Source, v, now)
}

// countAttempt counts an attempt on a server on which a connection is reserved.
func (s *service) countAttempt(sel *selection, source netip.Addr, v *server, now state.Time) target {
	s.pending.Add(1)
	if v.connects.Add(1) == 1 {
		v.lastAccept.Store(int64(now))
	}
	if sel.tries > 0 && !sel.idler {
		s.failovers.Add(1)
	}
	sel.tries = max(sel.tries, sel.tries+1)
	return target{server: v, source: source}
}

// attemptDone records that an attempt on v is no longer pending.
func (s *service) attemptDone(v *server) {
	s.pending.Add(-1)
	v.connects.Add(-1)
}

// connecting records that a connect to v has started. From now on the client has affinity to v,
// whatever the outcome.
func (s *service) connecting(sel *selection, v *server, client netip.Addr, now state.Time) {
	v.attempts.Add(1)
	if v.isHanging() {
		v.silentTriedAt.Store(int64(now))
	}
	s.current.Store(int32(v.index))
	if int(sel.remembered) != v.index && !sel.idler {
		sel.remembered = int16(v.index)
		s.affinity.SetServer(canonicalAddr(client), v.index, s.config.Load().choiceReason(sel, v.index), now)
	}
}

// connected records that the connect to v succeeded. The reservation lasts until release.
func (s *service) connected(v *server, now state.Time) {
	s.attemptDone(v)
	v.lastAccept.Store(int64(now))
	s.serverUp(v, now)
	s.serveQueue(maxQueueScan) // pending_max may have kept others waiting
}

// failed records that the connect to v was refused, timed out or could not be started. It
// blacklists v and releases the reservation.
func (s *service) failed(v *server, reason error, now state.Time) {
	s.attemptDone(v)
	v.release()
	v.failures.Add(1)
	s.blacklist(v, reason, now)
	s.serveQueue(maxQueueScan)
}

// cancelAttempt ends an attempt without blaming v: the client has gone, or this node lacks a
// resource.
func (s *service) cancelAttempt(v *server) {
	s.attemptDone(v)
	s.release(v)
}

// noLocalPort ends an attempt for which this node has no local port or address left. v is not
// blamed, but this becomes the refusal reason if the client finds no other server.
func (s *service) noLocalPort(sel *selection, v *server, reason error) {
	s.cancelAttempt(v)
	sel.refusal = refusedPorts
	if s.portWarnings.allow(time.Now(), shortageLogEvery) {
		s.log.Warn("no local port to connect from", "service", s.name, v.attrs(), "err", reason)
	}
}

// release releases the reservation of a connection to v that has ended.
func (s *service) release(v *server) {
	v.release()
	s.serveQueue(maxQueueScan)
}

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
