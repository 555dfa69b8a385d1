package backend

import (
	"time"

	"pen/state"
)

// An operator takes a server out of service by its state (drain, leave, maint), or until a given
// time (disable, blacklist). Unlike a failure, this is not ended by a successful connect or check.
// The table in selection_skipped.go shows which clients each state keeps away.

// setOperatorState copies the operator's settings for v from the replicated state.
func (v *Server) setOperatorState(srv *state.Server) {
	v.outUntil.Store(int64(srv.OutUntil))
	v.wanted.Store(uint32(srv.State))
}

// operatorState returns the state that an operator has set for v: ready, drain, leave or maint.
func (v *Server) operatorState() state.ServerState { return state.ServerState(v.wanted.Load()) }

// isTakenOut reports whether an operator has closed v to new clients.
func (v *Server) isTakenOut(now state.Time) bool {
	return v.operatorState() != state.Ready || v.isDisabled(now)
}

// isDisabled reports whether an operator has taken v out with the command `disable`, or for a time
// with `blacklist`.
func (v *Server) isDisabled(now state.Time) bool { return int64(now) < v.outUntil.Load() }

// viewContext is what is needed to interpret the marks and verdicts in a view.
type viewContext struct {
	now state.Time

	judgesSince *time.Time // with single_primary, since when only this node proposes verdicts; or nil
	primaries   []*Server  // with single_primary, the servers that took new clients before this view
}
