package backend

import (
	"time"

	"pen/state"
)

// serverFailure is the most recent failure of a server that this node has seen.
type serverFailure struct {
	at     state.Time
	reason error
}

// A failed connect blacklists a server by setting its mark: server.failedAt, the time of the failure.
// Marks are replicated, so one may be stale: the previous holder may have died or frozen before it could
// report the server's recovery. Where the retrier would clear the mark on recovery (see ignoresMark), it
// therefore applies to clients with affinity to the server only once this node has confirmed it, by
// seeing a failure itself since it began serving. Until then those clients still try the server, with
// the same short timeout as the retrier, which probes it at the same time.

// isUnconfirmed reports whether v has a mark that this node has not confirmed yet.
func (v *Server) isUnconfirmed() bool {
	failedAt := v.failedAt.Load()
	return failedAt != 0 && v.confirmedFailure.Load() != failedAt
}

// UnconfirmMarks makes the failure marks of all servers unconfirmed, so that a server's own clients may
// try it until a connect fails on this node, see ignoresMark. Call it when this node starts serving.
func (s *Service) UnconfirmMarks() {
	now := s.reporter.clock.At(time.Now())
	for slot := range s.config.Load().allSlots() {
		slot.server.confirmedFailure.Store(0)
		s.resetPresence(slot.server, now)
	}
}

// doubtMarksIfAllFailed makes the regular servers' failure marks unconfirmed when the first server
// returns after all have failed. Servers that have failed together mostly return together, and the
// first must not take the other servers' clients.
func (s *Service) doubtMarksIfAllFailed(now state.Time) {
	if cfg := s.config.Load(); cfg.retriesFailed && cfg.allFailed(now) {
		for i := range cfg.slots {
			cfg.slots[i].server.confirmedFailure.Store(0)
		}
		s.retrier.wakeUp()
	}
}

// latestFailure returns the time of v's last known failure. Sending a trial client to a silent
// server counts as a failure.
func (v *Server) latestFailure() state.Time {
	at := state.Time(v.failedAt.Load())
	if f := v.lastFailure.Load(); f != nil {
		at = max(at, f.at)
	}
	if v.silent.Load() != nil {
		at = max(at, state.Time(v.silentTriedAt.Load()))
	}
	return at
}

// clearsOnRecovery reports whether a failure mark is cleared as soon as the server recovers, which is so
// with the default blacklist time. With any other setting, the retrier waits until the blacklist time is
// over, unless all servers have failed.
func (cfg *serviceConfig) clearsOnRecovery() bool { return cfg.Blacklist == state.Defaults().Blacklist }

// ServerUp records that v has just responded. It clears v's failure mark if the blacklist time is over
// and v is not taken out. It also clears a mark that an attempt was meant to test (clearableMark),
// unless an operator may have set it. A different mark, set during the attempt, is newer information.
func (s *Service) ServerUp(v *Server, now state.Time) {
	failedAt := v.failedAt.Load()
	over := !v.isTakenOut(now) && !v.isBlacklisted(now, s.config.Load().Blacklist)
	if failedAt == 0 || (!over && v.clearableMark.Load() != failedAt) {
		return
	}
	s.doubtMarksIfAllFailed(now)
	if !v.failedAt.CompareAndSwap(failedAt, 0) {
		return
	}
	s.reporter.queue(v)
	marks := s.config.Load().Blacklist > 0
	if up := s.noteTransition(v, "answers again"); v.failureLog.recordSuccess(time.Now(), marks) && (up || !marks) {
		s.log.Info("server answers again", "service", s.name, v.Attrs())
	}
}

// blacklist records a failure of v and marks it. Failures while v is already blacklisted do not extend
// the blacklist time.
func (s *Service) blacklist(v *Server, reason error, now state.Time) {
	cfg := s.config.Load()
	v.lastFailure.Store(&serverFailure{now, reason})
	known := v.isBlacklisted(now, cfg.Blacklist)
	if !known {
		v.markFailed(now)
		s.reporter.queue(v)
	}
	v.confirmedFailure.Store(v.failedAt.Load())
	s.logFailure(v, s.noteTransition(v, reason.Error()), reason)
	if !known && s.retrier != nil {
		// The retrier is woken only after the mark is confirmed, because it probes an unconfirmed mark
		// at once.
		s.retrier.wakeUp()
	}
}

// logFailure logs a failure of v. Repeated failures are logged at growing intervals.
func (s *Service) logFailure(v *Server, wentDown bool, reason error) {
	count, since, shouldLog := v.failureLog.recordFailure(time.Now())
	switch {
	case wentDown:
		s.log.Warn("blacklisting server", "service", s.name, v.Attrs(), "err", reason)
	case !shouldLog:
	case count == 1:
		s.log.Warn("connecting to server failed", "service", s.name, v.Attrs(), "err", reason)
	default:
		s.log.Warn("server goes on failing", "service", s.name, v.Attrs(),
			"failures", count, "since", since.Format(time.DateTime), "err", reason)
	}
}

// setFailedAt adopts a mark set externally: by an operator, another node or an earlier process.
func (v *Server) setFailedAt(failedAt state.Time) {
	v.externalFailedAt.Store(int64(failedAt))
	v.noteFirstMark(failedAt)
	v.failedAt.Store(int64(failedAt))
	v.transitions.changedExternally.Store(true)
}

// isOwnFutureMark reports whether failedAt is a mark that this node set and that now lies in the
// future, by more than clockSkew. The clock was then set back, and the mark is meaningless. An
// external mark may lie in the future on purpose.
func (v *Server) isOwnFutureMark(failedAt, now state.Time) bool {
	return failedAt > now+clockSkew && int64(failedAt) != v.externalFailedAt.Load()
}

// isBlacklisted reports whether v failed less than the given seconds ago. A mark in the future
// blacklists v until that time plus the seconds, unless the clock was set back.
func (v *Server) isBlacklisted(now state.Time, seconds int) bool {
	failedAt := state.Time(v.failedAt.Load())
	return failedAt != 0 && seconds > 0 && now-failedAt < state.Time(seconds)*1000 && !v.isOwnFutureMark(failedAt, now)
}

// markFailed marks v as failed now, unless it is marked until later.
func (v *Server) markFailed(now state.Time) {
	v.noteFirstMark(now)
	for {
		failedAt := state.Time(v.failedAt.Load())
		if (failedAt >= now && !v.isOwnFutureMark(failedAt, now)) || v.failedAt.CompareAndSwap(int64(failedAt), int64(now)) {
			return
		}
	}
}

// noteFirstMark records at as the beginning of v's failure, unless v is marked already. Call it before
// setting the mark.
func (v *Server) noteFirstMark(at state.Time) {
	if v.failedAt.Load() == 0 {
		v.firstMark.Store(int64(at))
	}
}

// clockSkew is by how many milliseconds the clocks of the event loops may differ.
const clockSkew = 1000
