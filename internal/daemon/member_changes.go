package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"

	"pen/cluster"
	"pen/state"
)

// Why a change is refused.
var (
	errFallback = errors.New("no quorum (fallback): nothing was changed; settings change when the other node is back, or with a witness on a third machine; " +
		"cluster force COMMAND changes them here now, and there when it is back")
	errQuorum  = errors.New("there is a quorum: ask without force")
	errNotHere = errors.New("no quorum, and this node does not hold the address: a change can be forced only on the one that is HOLDER(fallback)")
)

// changeable returns an error if the settings can not be changed on this node now.
func (m *member) changeable(forced bool) error {
	switch role := m.owner.Role(); {
	case !role.KnowsSettings():
		return m.ready()
	case forced && !role.Fallback && m.node.Status().Quorum:
		return errQuorum
	case forced && !role.Fallback:
		return errNotHere
	case forced:
		return nil
	case role.Fallback:
		return errFallback
	}
	// Observations do not count: they wait for as long as this node is cut off from the leader.
	if n := m.node.Fallback.ForcedByOperator(); n > 0 && m.node.Status().Quorum {
		return fmt.Errorf("nothing was changed: %d forced changes come first; try again in a moment", n)
	}
	return nil
}

// catchUp commits an empty command as a barrier, so that the view includes all earlier changes.
// Without a quorum it skips that; the change that follows reports the error.
func (m *member) catchUp(ctx context.Context) {
	if m.node.Status().Quorum {
		_, _ = m.node.Propose(ctx, state.Command{})
	}
}

// commit proposes a change or, if forced, applies it on this node alone.
func (m *member) commit(ctx context.Context, c state.Command, forced bool) (state.Result, error) {
	if !forced {
		return m.node.Propose(ctx, c)
	}
	err := m.node.Fallback.Force(c)
	if errors.Is(err, cluster.ErrNotInFallback) {
		err = errQuorum // the quorum has just come back
	}
	return state.Result{}, err
}

// record proposes an observation. A node that serves without a leader forces those that act only
// through the state.
func (m *member) record(ctx context.Context, c state.Command) (state.Result, error) {
	if cluster.IsObservation(c) && m.servesLeaderless() {
		return state.Result{}, m.node.Fallback.ForceObservation(c)
	}
	return m.commit(ctx, c, m.owner.Role().Fallback && cluster.IsObservation(c))
}

// servesLeaderless reports whether this node needs no lease to serve, and has no leader to follow.
func (m *member) servesLeaderless() bool {
	leader, _ := m.node.Leader()
	return leader == "" && (!m.owner.HasAddresses() || servesStandby(m.node.View())) && !m.self.Witness && m.ready() == nil
}

// followsDNS reports whether this node looks up the names of servers.
func (m *member) followsDNS() bool { return m.recordsObservations() || m.servesLeaderless() }

func (m *member) usableLevel() state.Level { return m.node.View().Level() }

// withLevel refuses a command that needs a higher state level. Only the leader raises the level,
// once all nodes support it.
func (m *member) withLevel(c state.Command) (state.Command, error) {
	return c, m.requireLevel(requiredLevel(c.Ops))
}

// requiredLevel is state.RequiredLevel, with what only the file system shows: an older node would
// take a directory of certificates for a file, and refuse all clients.
func requiredLevel(ops []state.Op) state.Level {
	need := state.RequiredLevel(ops)
	for _, o := range ops {
		if set, ok := o.(state.Set); ok && set.Option == state.OptTLSCertificate {
			if info, err := os.Stat(set.Value.Text()); err == nil && info.IsDir() {
				return max(need, 5)
			}
		}
	}
	return need
}

// requireLevel returns an error that says what to do if the state is below that level.
func (m *member) requireLevel(need state.Level) error {
	switch now := m.node.View().Level(); {
	case need <= now:
		return nil
	case need <= m.node.Status().Level.Next:
		return fmt.Errorf("state level %d is needed, and the state is at %d: run `cluster level` first; then no node can go back to the version before", need, now)
	default:
		return fmt.Errorf("state level %d is needed, and the state is at %d: not all nodes are new enough, or known to be; see penctl cluster", need, now)
	}
}
