package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pen/cluster/internal/ident"
	"pen/internal/base/wait"
)

// Nodes that are upgraded at the same time restart one by one: each first asks the leader for a permit.
// The leader grants one at a time, and only if the others can do without the node that asks. Permits are
// not replicated, so a new leader first waits until any permit of an earlier leader must have been used
// or have expired. Only the node to which it gave its own last permit gets one without that wait.
const (
	// RestartWithin is for how long a restart permit may be used.
	RestartWithin = 5 * time.Second
	// restartExclusive is how long after a restart permit no other node gets one. By then the others
	// have noticed that the restarting node is down, and it counts as not ready until it is back.
	restartExclusive = 15 * time.Second
)

// restartPermit is the last permit to restart that this node has given as the leader.
type restartPermit struct {
	to    ident.ID
	given time.Time
}

// RequestRestartPermit asks whether this node may restart now. The error tells what it has to wait
// for.
func (n *Node) RequestRestartPermit(ctx context.Context) error {
	return n.runOnLeader(ctx, forwardedRequest{Restart: true, To: n.ID()})
}

// AwaitSlowVoters gives voters with slow disks the time to store the term of this node's successor.
// Until they have, the successor's lease may depend on this node's acknowledgements. It returns at once
// while all disks are fast.
func (n *Node) AwaitSlowVoters(ctx context.Context) {
	if c := n.core.Load(); c != nil {
		wait.Sleep(ctx, min(c.elector.DiskDelay(), RestartWithin))
	}
}

// permitRestart is the leader's side of RequestRestartPermit.
func (n *Node) permitRestart(ctx context.Context, c *raftCore, who ident.ID) (err error) {
	if err := n.AwaitReports(ctx); err != nil {
		return fmt.Errorf("wait for the reports of the other nodes: %w", err)
	}
	s := n.Status()
	if s.Leader != c.id {
		return errNotLeading
	}
	if why := restartObstacle(s, who); why != "" {
		return errors.New(why)
	}
	// A holder without a successor could not use the permit, and would keep it from the others.
	if who == s.Self && n.Transfers.situation(c).WouldServe() {
		if _, err := n.Transfers.chooseSuccessor(c, transferPlan{}); err != nil {
			return fmt.Errorf("transfer: %w", err)
		}
	}
	n.restartPermit.update(func(p *restartPermit) { err = p.grant(who, s, time.Now()) })
	return err
}

// grant gives the permit to who, or returns why not. s is the leader's status.
func (p *restartPermit) grant(who ident.ID, s NodeStatus, now time.Time) error {
	switch {
	case p.to != who && !p.given.IsZero() && now.Sub(p.given) < restartExclusive:
		return fmt.Errorf("%s restarts", s.labelOf(p.to))
	case p.to != who && now.Sub(s.Since) < restartExclusive:
		return errors.New("the leader has changed, and another node may be about to restart")
	}
	*p = restartPermit{who, now}
	return nil
}

// restartObstacle returns why the cluster cannot do without the node with the id who now, or "".
func restartObstacle(s NodeStatus, who ident.ID) string {
	asker, err := s.Find(who.String())
	if err != nil {
		return err.Error()
	}
	var all []string
	for i := range s.Members {
		if m := &s.Members[i]; m.ID != who {
			if why := s.delaysRestart(m, &asker); why != "" {
				all = append(all, s.labelOf(m.ID)+" "+why)
			}
		}
	}
	switch {
	case len(all) > 0:
		return strings.Join(all, ", ")
	case asker.Announcing && !s.AnnouncesWithout(who):
		return "no other node announces the anycast addresses"
	case asker.Announcing && len(s.Relievers(&asker)) == 0:
		return "the other nodes that announce reach fewer servers"
	case s.Voters > 1 && s.NeedsVote(who):
		return "without this node there is no quorum, and no node would hold the addresses"
	}
	return ""
}

// delaysRestart returns why asker has to wait for m, or "".
func (s NodeStatus) delaysRestart(m, asker *MemberStatus) string {
	cutOff := slices.IndexFunc(s.Members, func(o MemberStatus) bool {
		return o.Alive && o.ID != asker.ID && slices.Contains(m.Unheard, o.ID)
	})
	// The upgrade may be what has broken m, so a working node must wait instead of upgrading too. A
	// failed tracked check or an impairment does not suggest that the program is broken.
	cause := m.Fitness.Cause
	broken := !slices.Contains([]Cause{Minor, Degraded, Impaired, TrackFailed}, cause)
	switch {
	case !m.Alive:
		return "is not heard of"
	case m.Role == RoleAbsent || m.Role == RoleLearner:
		return "is not a voter yet"
	case !m.CanVote() && asker.CanVote():
		return "cannot vote: its disk has failed"
	case cutOff >= 0:
		return "does not hear " + s.labelOf(s.Members[cutOff].ID)
	case m.Role == RoleWitness, m.Eligible, m.Drained, m.Announcing, cause == NoVIP:
		return ""
	case cause == NoSettings, cause == Stopping, m.Draining, broken && (asker.Eligible || asker.Announcing):
		return "is not ready: " + cmp.Or(m.Why, "unknown")
	}
	return ""
}
