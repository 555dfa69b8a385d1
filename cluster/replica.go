package cluster

import (
	"sync"
	"sync/atomic"

	"pen/internal/base/wait"
	"pen/state"
)

// replica is this node's copy of the replicated state.
type replica struct {
	fsm         *fsm
	forced      *forcedChanges
	uncommitted atomic.Pointer[state.View] // see LoadUncommitted; nil: not loaded
	caughtUp    chan struct{}              // see CaughtUp
	setCaughtUp func()                     // closes caughtUp, once
}

func newReplica(forced *forcedChanges) *replica {
	r := &replica{fsm: newFSM(newMachine()), forced: forced, caughtUp: make(chan struct{})}
	r.setCaughtUp = sync.OnceFunc(func() {
		close(r.caughtUp)
		if r.uncommitted.Load() != nil {
			r.fsm.machine.WakeWatchers() // the committed state replaces it
		}
	})
	return r
}

// View returns this node's view of the state, including pending forced changes.
func (n *Node) View() *state.View { return n.replica.view() }

// Snapshot returns the state as this node knows it. The caller releases it.
func (n *Node) Snapshot() *state.Snapshot {
	f := n.replica.fsm
	f.machineMu.Lock()
	defer f.machineMu.Unlock()
	return f.machine.Snapshot()
}

// Watch returns a channel that is closed when the view changes, see state.Machine. Forced changes
// and LoadUncommitted count, too.
func (n *Node) Watch() <-chan struct{} { return n.replica.fsm.machine.Watch() }

// view returns the committed state, or that of LoadUncommitted until this node has caught up, with
// the forced changes applied.
func (r *replica) view() *state.View {
	v := r.uncommitted.Load()
	if v == nil || r.isCaughtUp() {
		v = r.fsm.machine.View()
	}
	return r.forced.applyTo(v)
}

// isProvisional reports whether the view differs from the committed state.
func (r *replica) isProvisional() bool {
	return len(r.forced.commands()) > 0 || r.uncommitted.Load() != nil && !r.isCaughtUp()
}

// isCaughtUp reports whether all that was committed at the start is applied.
func (r *replica) isCaughtUp() bool { return wait.IsClosed(r.caughtUp) }

// onLeaderApplied marks this node as caught up if it has applied the index that a leader reported.
func (r *replica) onLeaderApplied(entry uint64) {
	if r.fsm.applied.Load() >= entry || entry == 1 {
		r.setCaughtUp()
	}
}
