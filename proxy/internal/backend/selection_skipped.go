package backend

import (
	"net/netip"
	"time"

	"pen/state"
)

// Clients skip a server for two main reasons. Either an operator has taken it out, and then no recovery
// brings it back. Or it has failed and is marked, which expires after the blacklist time. Where a
// connect can show recovery, pen probes the server itself (see retrier), so that clients need not try
// it. A silent server, or one for UDP, needs an occasional trial client instead.
//
// A server that is not taken out, and is unmarked, responsive and passing its health checks is
// available, unless it may be a database replica (see hasUnknownRole). For any other server the answer
// depends on the caller:
//
//	                                                  drain  leave  maint  disable  mark  silent  check failed
//	isTakenOut     retrier, all-down policy           yes    yes    yes    yes      -     -       -
//	isSkipped      a new client                       yes    yes    yes    yes      yes   (4)     yes
//	isSkippedBy    a client with affinity to it       -      yes    yes    yes      (2)   (5)     yes
//	IsLeaving      a kept HTTP connection, a flow     -      yes    yes    yes      (3)   -       yes
//
//	(2) unless this node has yet to confirm the mark, see ignoresMark, or with retries
//	(3) only a flow
//	(4) except one client per silentTrialInterval, see maySend
//	(5) as (4), if the client itself has timed out and no check shows a response, see keepsClient
//
// disable includes a time that an operator has set with blacklist. Failed checks do not count while
// they are ignored because all servers are down, see isDown. Apart from all this, new clients skip
// a server that is in reserve, see rank.

// isSkipped reports whether new clients skip v.
func (cfg *serviceConfig) isSkipped(v *Server, now state.Time) bool {
	return cfg.isUnavailable(v, now) || cfg.isInReserve(v, now)
}

// isUnavailable reports whether new clients skip v because it is taken out, has failed, or may be a
// database replica. Unlike isSkipped, it ignores whether v is in reserve.
func (cfg *serviceConfig) isUnavailable(v *Server, now state.Time) bool {
	return v.isTakenOut(now) || cfg.hasFailed(v, now) || cfg.hasUnknownRole(v)
}

// isSkippedBy is isSkipped for one client. A client with affinity to v may still get it, for example
// while v is in the state drain or is a sticky backup, or while this node has not confirmed v's mark.
func (cfg *serviceConfig) isSkippedBy(sel *Selection, v *Server, client netip.Addr, now state.Time) bool {
	switch {
	case sel.origin == byFollowing && cfg.ignoresSilence(sel, v, client):
		return v.isTakenOut(now) || cfg.isDown(v) || cfg.isMarked(v, now) || cfg.hasUnknownRole(v) || cfg.isInReserve(v, now)
	case !sel.isReturning() || v.index < 0:
		return cfg.isSkipped(v, now)
	case cfg.hasUnknownRole(v), cfg.isRelieved(&cfg.slots[v.index], now), v.isUncheckedForAll() && cfg.isInReserve(v, now):
		return true
	case cfg.ignoresMark(sel, v, now), cfg.retriesMarked(sel, v, now):
		return false
	case cfg.ignoresSilence(sel, v, client):
		return cfg.isLeaving(v, now) || cfg.isMarked(v, now)
	case v.operatorState() == state.Drain && !v.isDisabled(now):
		return cfg.hasFailed(v, now)
	}
	return cfg.isUnavailable(v, now)
}

// ignoresMark reports whether a client tries its affinity server despite a mark, because this node
// has not confirmed the mark yet.
func (cfg *serviceConfig) ignoresMark(sel *Selection, v *Server, now state.Time) bool {
	return v.isUnconfirmed() && sel.isReturning() && cfg.retriesFailed && cfg.clearsOnRecovery() &&
		!v.isTakenOut(now) && !cfg.isDown(v) && cfg.hasFailed(v, now)
}

// isReturning reports whether the current candidate is the client's affinity server, untried.
func (sel *Selection) isReturning() bool {
	return sel.origin == byMemory && sel.tries == 0 && sel.index == sel.remembered
}

// isAtHome reports whether the current candidate is the client's own server, untried: its affinity
// server, or the one that `follow` has chosen.
func (sel *Selection) isAtHome() bool {
	return sel.isReturning() || (sel.origin == byFollowing && sel.tries == 0)
}

// hasFailed reports whether v is skipped for its health: down, marked or silent.
func (cfg *serviceConfig) hasFailed(v *Server, now state.Time) bool {
	return cfg.isDown(v) || cfg.isMarked(v, now) || (cfg.isSilent(v) && !v.needsTrial(now))
}

// isMarked reports whether v is skipped because of its failure mark.
func (cfg *serviceConfig) isMarked(v *Server, now state.Time) bool {
	seconds := cfg.Blacklist
	if cfg.retriesFailed && seconds > 0 {
		seconds += int(ConnectTimeout(&cfg.Settings)/time.Second) + 1 // allow for the retrier's final probe
	}
	return v.isBlacklisted(now, seconds) || (seconds > 0 && v.isOnTrial(now))
}

// allFailed reports whether all regular servers have failed, ignoring servers that are taken out. A
// server of unknown role counts as failed. The result is false if all are taken out.
func (cfg *serviceConfig) allFailed(now state.Time) bool {
	failed := false
	for i := range cfg.slots {
		switch v := cfg.slots[i].server; {
		case !cfg.slots[i].usable || v.isTakenOut(now):
		case !cfg.isUnavailable(v, now):
			return false
		default:
			failed = true
		}
	}
	return failed
}
