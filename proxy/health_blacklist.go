package proxy

import (
	"time"

	"pen/state"
)

// serverFailure is the last one of a server that this node has seen.
type serverFailure struct {
	at     state.Time
	reason error
}

// A mark may be older than the truth: the node that had the clients may have died or frozen
// before it could say that the server is back. So one counts for those who have that server only
// when this node has met a failure itself since it has the clients. Until then their own
// connect shows it, for which they have no more patience than the retrier, who tries at
// the same moment.

// isUnconfirmed reports whether this node has yet to find out whether v's mark is right.
func (v *server) isUnconfirmed() bool {
	failedAt := v.failedAt.Load()
	return failedAt != 0 && v.confirmedFailure.Load() != failedAt
}

// unconfirmMarks is for a node that gets the clients now.
func (s *service) unconfirmMarks() {
	now := s.reporter.clock.At(time.Now())
	for slot := range s.config.Load().allSlots() {
		slot.server.confirmedFailure.Store(0)
		s.resetPresence(slot.server, now)
	}
}

// latestFailure is when v failed last, as far as it is known. Who tries a silent server waits in vain.
func (v *server) latestFailure() state.Time {
	at := state.Time(v.failedAt.Load())
	if f := v.lastFailure.Load(); f != nil {
		at = max(at, f.at)
	}
	if v.silent.Load() != nil {
		at = max(at, state.Time(v.silentTriedAt.Load()))
	}
	return at
}

// clearsOnRecovery reports whether a mark ends when the server is back. Who has chosen another time
// than the default wants that time.
func (cfg *serviceConfig) clearsOnRecovery() bool { return cfg.Blacklist == state.Defaults().Blacklist }

// serverUp lifts the mark of a server that has shown that it is there. One that was set
// while it was being asked stays, because somebody knows something newer.
func (s *service) serverUp(v *server, now state.Time) {
	failedAt := v.failedAt.Load()
	over := !v.isTakenOut(now) && !v.isBlacklisted(now, s.config.Load().Blacklist)
	if failedAt == 0 || !over && (v.retriedFailure.Load() != failedAt || v.hasOperatorMark()) || !v.failedAt.CompareAndSwap(failedAt, 0) {
		return
	}
	s.reporter.queue(v)
	marks := s.config.Load().Blacklist > 0
	if up := s.noteTransition(v, "answers again"); v.failureLog.recordSuccess(time.Now(), marks) && (up || !marks) {
		s.log.Info("server answers again", "service", s.name, v.attrs())
	}
}

// blacklist notes that v has failed, and marks it unless it is marked: tries that fail while
// it is passed by do not make that longer.
func (s *service) blacklist(v *server, reason error, now state.Time) {
	cfg := s.config.Load()
	v.lastFailure.Store(&serverFailure{now, reason})
	known := v.isBlacklisted(now, cfg.Blacklist)
	if !known {
		v.markFailed(now)
		s.reporter.queue(v)
		if s.retrier != nil {
			s.retrier.wakeUp()
		}
	}
	v.confirmedFailure.Store(v.failedAt.Load())
	s.logFailure(v, s.noteTransition(v, reason.Error()), reason)
}

// logFailure tells the log of a failure. A server that goes on failing is a line now and
// then.
func (s *service) logFailure(v *server, wentDown bool, reason error) {
	count, since, shouldLog := v.failureLog.recordFailure(time.Now())
	switch {
	case wentDown:
		s.log.Warn("blacklisting server", "service", s.name, v.attrs(), "err", reason)
	case !shouldLog:
	case count == 1:
		s.log.Warn("connecting to server failed", "service", s.name, v.attrs(), "err", reason)
	default:
		s.log.Warn("server goes on failing", "service", s.name, v.attrs(),
			"failures", count, "since", since.Format(time.DateTime), "err", reason)
	}
}

// setFailedAt takes over a mark that other hands have set.
func (v *server) setFailedAt(failedAt state.Time) {
	v.externalFailedAt.Store(int64(failedAt))
	v.failedAt.Store(int64(failedAt))
	v.transitions.changedExternally.Store(true)
}

// isOwnFutureMark reports whether v has a mark that we set ourselves in what is now the
// future: the clock was set back since, and the mark says nothing any more. The
// clocks of the loops may differ by a moment. What other hands have set may lie in
// the future, because somebody wanted it so.
func (v *server) isOwnFutureMark(failedAt, now state.Time) bool {
	return failedAt > now+clockSkew && int64(failedAt) != v.externalFailedAt.Load()
}

// isBlacklisted reports whether v failed so recently that it is left alone. A mark in
// the future blacklists until then and for the whole time after it, unless the clock
// was set back.
func (v *server) isBlacklisted(now state.Time, seconds int) bool {
	failedAt := state.Time(v.failedAt.Load())
	return failedAt != 0 && seconds > 0 && now-failedAt < state.Time(seconds)*1000 && !v.isOwnFutureMark(failedAt, now)
}

// markFailed marks v as failed now, unless it is marked until later.
func (v *server) markFailed(now state.Time) {
	for {
		failedAt := state.Time(v.failedAt.Load())
		if failedAt >= now && !v.isOwnFutureMark(failedAt, now) || v.failedAt.CompareAndSwap(int64(failedAt), int64(now)) {
			return
		}
	}
}

// clockSkew is by how many milliseconds the clocks of the loops may differ.
const clockSkew = 1000
