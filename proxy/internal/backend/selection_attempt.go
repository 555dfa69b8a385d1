package backend

import (
	"net/netip"
	"time"

	"pen/internal/base/inet"
	"pen/proxy/internal/affinity"
	"pen/state"
)

// The accounting of one connect to a selected server, from the reservation to its release.

// attempt starts an attempt on an eligible server on which a connection is reserved.
func (s *Service) attempt(cfg *serviceConfig, sel *Selection, v *Server, now state.Time) *Server {
	switch {
	case cfg.retriesMarked(sel, v, now):
		v.clearableMark.Store(v.failedAt.Load())
	case cfg.ignoresMark(sel, v, now):
		sel.stage = tryingMarked
		v.clearableMark.Store(v.failedAt.Load())
	}
	return s.countAttempt(sel, v, now)
}

// countAttempt counts an attempt on a server on which a connection is reserved.
func (s *Service) countAttempt(sel *Selection, v *Server, now state.Time) *Server {
	s.pending.Add(1)
	if v.connects.Add(1) == 1 && v.lastAccept.Load() != int64(now) {
		v.lastAccept.Store(int64(now))
	}
	if sel.tries > 0 && !sel.isIdler() {
		s.failovers.Add(1)
	}
	sel.tries = max(sel.tries, sel.tries+1)
	return v
}

// Pending returns the number of attempts under way, which pending_max limits.
func (s *Service) Pending() int { return int(s.pending.Load()) }

// attemptDone records that an attempt on v is no longer pending.
func (s *Service) attemptDone(v *Server) {
	s.pending.Add(-1)
	v.connects.Add(-1)
}

// Connecting records that a connect to v has started. It calls assign at once, whatever the outcome;
// restoreAffinity may return the client to its former server.
func (s *Service) Connecting(sel *Selection, v *Server, client netip.Addr, now state.Time) {
	v.attempts.Add(1)
	s.assign(sel, v, client, now)
}

// assign records v as the client's server in the affinity table. It leaves the table alone for an idler
// or a request that is balanced by a cookie or a key, and on a draining node for a client that already
// has a server.
func (s *Service) assign(sel *Selection, v *Server, client netip.Addr, now state.Time) {
	if v.isHanging() {
		v.silentTriedAt.Store(int64(now))
	}
	if index := int32(v.index); s.current.Load() != index {
		s.current.Store(index)
	}
	if (int(sel.remembered) != v.index || sel.tries > 1) && sel.usesTable() {
		if sel.remembered != state.None && s.reporter.draining.Load() {
			return
		}
		s.affinity.SetServer(inet.Canonical(client), v.index, s.config.Load().choiceReason(sel, v.index), now)
	}
}

// restoreAffinity gives a client its former server back after the servers that it tried instead have
// failed too. When the servers return, the client then finds its session again.
func (s *Service) restoreAffinity(cfg *serviceConfig, sel *Selection, client netip.Addr, now state.Time) {
	own := int(sel.remembered)
	if sel.tries == 0 || sel.clientSlot == byCookie || !cfg.usable(own) || !cfg.RemembersClients() || s.reporter.draining.Load() {
		return
	}
	if last := cfg.slot(s.affinity.ServerOf(client, now)); last != nil &&
		last.server.index != own &&
		last.server.failedAt.Load() != 0 {
		s.affinity.SetServer(client, own, affinity.ByMemory, now)
	}
}

// Connected records that the connect to v succeeded. The reservation lasts until Release.
func (s *Service) Connected(v *Server, now state.Time) {
	s.attemptDone(v)
	v.lastAccept.Store(int64(now))
	s.ServerUp(v, now)
	s.serveQueue(maxQueueScan) // pending_max may have kept queued clients waiting
}

// Failed records that the connect to v was refused, timed out or could not be started. It
// blacklists v and releases the reservation.
func (s *Service) Failed(v *Server, reason error, now state.Time) {
	s.attemptDone(v)
	v.release()
	s.Blame(v, reason, now)
	s.serveQueue(maxQueueScan)
}

// Blame counts a failed connect to v, and blacklists it.
func (s *Service) Blame(v *Server, reason error, now state.Time) {
	v.failures.Add(1)
	s.blacklist(v, reason, now)
}

// Unacknowledged blacklists v because it has not acknowledged a request on an idle connection within
// `timeout`; the reservation lasts until Release. TCP doubles the pause between retransmissions, so the
// request may not have been resent in the second half of that time. If a probe of v succeeded in that
// half, it is newer evidence, and v is not blacklisted.
func (s *Service) Unacknowledged(v *Server, reason error, now state.Time) {
	if !isWithin(ConnectTimeout(&s.config.Load().Settings)/2, state.Time(v.reachedAt.Load()), now) {
		s.Blame(v, reason, now)
	}
}

// Cancel ends an attempt without blaming v: the client has gone, or this node lacks a
// resource.
func (s *Service) Cancel(v *Server) {
	s.attemptDone(v)
	s.Release(v)
}

// NoLocalPort ends an attempt for which this node has no local port or address left. v is not
// blamed, but this becomes the refusal reason if the client finds no other server.
func (s *Service) NoLocalPort(sel *Selection, v *Server, reason error) {
	s.Cancel(v)
	sel.refusal = RefusedPorts
	if s.portWarnings.Allow(time.Now(), warnEvery) {
		s.log.Warn("no local port to connect from", "service", s.name, v.Attrs(), "err", reason)
	}
}

// Release releases the reservation of a connection to v that has ended.
func (s *Service) Release(v *Server) {
	v.release()
	s.serveQueue(maxQueueScan)
}

// ConnectTimeout is how long a connect may take. The caller enforces it.
func ConnectTimeout(settings *state.Settings) time.Duration {
	return time.Duration(max(settings.Timeout, 1)) * time.Second
}

// ConnectTimeout is how long the connect to the server chosen may take.
func (sel *Selection) ConnectTimeout(settings *state.Settings) time.Duration {
	if sel.TriesMarked() {
		return min(ConnectTimeout(settings), retryTimeout)
	}
	return ConnectTimeout(settings)
}

// TriesMarked reports whether the server chosen is the client's own, and is tried because this node has
// not confirmed its failure mark. ConnectTimeout is then at most retryTimeout.
func (sel *Selection) TriesMarked() bool { return sel.stage == tryingMarked }

// Reusing is Connecting and Connected for a request that gets an idle connection to v. Unlike Connected
// it clears no failure mark, since reuse does not show that v accepts new connections.
func (s *Service) Reusing(sel *Selection, v *Server, client netip.Addr, now state.Time) {
	s.assign(sel, v, client, now)
	s.attemptDone(v)
	s.serveQueue(maxQueueScan)
}
