package proxy

import (
	"time"

	"pen/state"
)

// Clients pass a server by for one of two reasons. An operator has taken it out: then
// nothing that happens brings it back. Or it has failed, and has a mark, which ends by
// itself after the blacklist time. Where there is a connect to try, pen tries the server
// itself, see retrier; clients do not have to find out whether it is back. Only for one that takes
// connections and answers nobody they have to: one in a while is let.
//
// A server that is ready, has no mark, answers and passes its health checks is skipped by nobody. Else
// the answer depends on who asks:
//
//	                                                  drain  leave  maint  disable  mark  silent  check failed
//	isTakenOut     tries by pen, weighing of checks   yes    yes    yes    yes      -     -       -
//	mayBeTakenOut  what is done when all have failed  yes    yes    yes    yes      (1)   -       -
//	isSkipped      a new client                       yes    yes    yes    yes      yes   (4)     yes
//	isSkippedBy    a client that has the server       -      yes    yes    yes      (2)   (4)     yes
//	!mayStay       a flow that is at the server       -      -      -      yes      (3)   (3)     (3)
//
//	(1) if the mark may be an operator's, as before state level 3, see hasOperatorMark
//	(2) unless this node has yet to confirm the mark, see ignoresMark
//	(3) unless all servers have failed
//	(4) but for one client in silentTrialInterval, see maySend
//
// disable is also a time that an operator has set with blacklist. A failed check is none while the
// checks do not count, see isDown.

// isSkipped reports whether new clients pass v by.
func (cfg *serviceConfig) isSkipped(v *server, now state.Time) bool {
	return v.isTakenOut(now) || cfg.hasFailed(v, now)
}

// isSkippedBy is isSkipped for a client: one that has the server comes back to it while it is drained,
// or its mark is doubted.
func (cfg *serviceConfig) isSkippedBy(sel *selection, v *server, now state.Time) bool {
	switch {
	case cfg.ignoresMark(sel, v, now):
		return false
	case sel.isReturning() && v.operatorState() == state.Drain && !v.isDisabled(now):
		return cfg.hasFailed(v, now)
	}
	return cfg.isSkipped(v, now)
}

// ignoresMark reports whether a client tries the server that it has although that is marked: this node has
// yet to confirm the mark.
func (cfg *serviceConfig) ignoresMark(sel *selection, v *server, now state.Time) bool {
	return sel.isReturning() && cfg.retriesFailed && cfg.clearsOnRecovery() && v.isUnconfirmed() &&
		!cfg.mayBeTakenOut(v, now) && !cfg.isDown(v) && cfg.hasFailed(v, now)
}

// isReturning reports whether the server that is looked at is the one that the client has.
func (sel *selection) isReturning() bool {
	return sel.origin == byMemory && sel.tries == 0 && sel.index == sel.remembered
}

// hasFailed reports whether v is left alone for what is known of it.
func (cfg *serviceConfig) hasFailed(v *server, now state.Time) bool {
	return cfg.isDown(v) || cfg.isMarked(v, now) || cfg.isSilent(v) && !v.needsTrial(now)
}

// isMarked reports whether v is left alone for a failed connect.
func (cfg *serviceConfig) isMarked(v *server, now state.Time) bool {
	seconds := cfg.Blacklist
	if cfg.retriesFailed && seconds > 0 && !v.hasOperatorMark() {
		seconds += int(connectTimeout(&cfg.Settings)/time.Second) + 1 // for the try at the end
	}
	return v.isBlacklisted(now, seconds)
}

// mayBeTakenOut reports whether an operator wants v to be left alone, or may want it: before state level 3
// an operator's mark looks like any other.
func (cfg *serviceConfig) mayBeTakenOut(v *server, now state.Time) bool {
	return v.isTakenOut(now) || v.hasOperatorMark() && cfg.hasFailed(v, now)
}

// allFailed reports whether all servers have failed, but for those that are taken out. Where
// there is none it is not.
func (cfg *serviceConfig) allFailed(now state.Time) bool {
	failed := false
	for i := range cfg.slots {
		switch v := cfg.slots[i].server; {
		case !cfg.slots[i].usable || cfg.mayBeTakenOut(v, now):
		case !cfg.isSkipped(v, now):
			return false
		default:
			failed = true
		}
	}
	return failed
}
