package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"pen/cluster/internal/ident"
	"pen/state"
)

// Nodes that are upgraded at the same time restart one by one: each first asks the leader for a
// permit. The leader grants one at a time, and only while all other nodes are ready. Permits are
// not replicated, so a new leader grants none until any earlier one must have been used or expired.
const (
	// RestartWithin is for how long a permit may be used.
	RestartWithin = 5 * time.Second
	// restartExclusive is how long no other node gets a permit. By then the others have noticed
	// that the node is down, and it counts as not ready until it is back.
	restartExclusive = 15 * time.Second

	// permitsSince is the first state level whose programs know permits.
	permitsSince state.Level = 3
)

// restartPermit is the last one that this node has given as the leader.
type restartPermit struct {
	to    ident.ID
	given time.Time
}

// RequestRestartPermit asks whether this node may restart now. The error tells what it has to wait
// for.
func (n *Node) RequestRestartPermit(ctx context.Context) error {
	return n.runOnLeader(ctx, forwardedRequest{Restart: true, To: n.ID()})
}

// grant gives the permit to who, or returns why not. s is the leader's status.
func (p *restartPermit) grant(who ident.ID, s NodeStatus, now time.Time) error {
	switch why := restartObstacle(s, who); {
	case why != "":
		return errors.New(why)
	case p.to != who && !p.given.IsZero() && now.Sub(p.given) < restartExclusive:
		return fmt.Errorf("%s restarts", s.labelOf(p.to))
	case p.to != who && now.Sub(s.Since) < restartExclusive:
		return errors.New("the leader has changed, and another node may be about to restart")
	}
	*p = restartPermit{who, now}
	return nil
}

// restartObstacle reports which other node is not ready, and why.
func restartObstacle(s NodeStatus, who ident.ID) string {
	var all []string
	for i := range s.Members {
		m := &s.Members[i]
		why := ""
		switch {
		case m.ID == who:
		case !m.Alive:
			why = "is not heard of"
		case m.Role == RoleAbsent || m.Role == RoleLearner:
			why = "is not a voter yet"
		case m.Role != RoleWitness && !m.Eligible && !m.Drained && m.Why != noVIP && m.Why != Anycasts:
			why = "is not ready: " + cmp.Or(m.Why, "unknown")
		}
		if why != "" {
			all = append(all, s.labelOf(m.ID)+" "+why)
		}
	}
	return strings.Join(all, ", ")
}

// noVIP is why a node of a cluster without virtual addresses can hold none.
const noVIP = "no vip"

// Anycasts is that reason on a node that announces its anycast addresses. One that does not says
// why.
const Anycasts = "anycast"

// supportsPermits reports whether a node's version supports restart permits. An older one would
// treat the request as an empty command.
func (p peer) supportsPermits() bool { return state.Level(p.hello.StateVersion) >= permitsSince }
