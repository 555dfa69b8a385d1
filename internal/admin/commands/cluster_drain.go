package commands

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"pen/cluster"
	"pen/internal/admin/facts"
	"pen/internal/base/wait"
)

// Queries about the connections of a node. Both are answered with a nodeLoad.
const (
	askLoad     = "load"
	askEndDrain = "end drain" // the load is that before the end
)

// nodeLoad is what a node does for clients at this moment. Its periodic report is not enough to
// switch it off by: that lags, and a term has ended before the drain begins.
type nodeLoad struct {
	Holds    bool `json:"holds"`    // it has the addresses, or is still handing them over
	Draining bool `json:"draining"` // it serves Left connections after a move
	Left     int  `json:"left"`     // also all its connections, if there are no addresses to move

	Surviving int    `json:"surviving"` // connections that any node can carry
	Kept      uint64 `json:"kept"`      // connections with which its drains have begun, in all
	Reset     uint64 `json:"reset"`     // connections that it has reset because of moves, in all
}

func (h *Handler) ownLoad() nodeLoad {
	self := h.selfStatus()
	drain := self.Drain
	l := nodeLoad{Holds: self.VIP && self.Role.InTerm(), Draining: drain.Draining, Left: drain.Left, Kept: drain.Kept}
	if !self.VIP {
		l.Left = h.Proxy.ConnsLeft()
	}
	report := h.Proxy.Report()
	for _, s := range h.State.View().Services {
		l.Reset += report.Stats(s.Name).Reset
	}
	l.Surviving = h.ownSurvival().Protected
	return l
}

// drainCheck answers `cluster drain NODE check`, which penctl repeats for `wait`.
func (h *Handler) drainCheck(ctx context.Context, r request) error {
	name, why, err := h.whyNeeded(ctx, r.arg(0))
	// "Not needed" may rest on the report of a node that has just been switched off, so ask again with
	// fresh reports.
	if err == nil && why == "" {
		if err = h.node.AwaitReports(ctx); err == nil {
			name, why, err = h.whyNeeded(ctx, r.arg(0))
		}
	}
	switch {
	case err != nil:
		return replyError(r.w, fmt.Errorf("drain: %w", err))
	case why != "":
		fmt.Fprintf(r.w, "%s cannot be switched off yet: %s\n", name, why)
	default:
		fmt.Fprintf(r.w, "%s can be switched off\n", name)
	}
	return nil
}

// whyNeeded is stillNeeded with the current status and the node's current load.
func (h *Handler) whyNeeded(ctx context.Context, node string) (name, why string, err error) {
	s := h.clusterStatus()
	m, err := s.Find(node)
	if err != nil {
		return "", "", err
	}
	var load nodeLoad
	if m.Alive && h.queryJSON(ctx, m.ID.String(), askLoad, &load) != nil { // its last report has to do
		load = nodeLoad{Holds: m.Holding, Draining: m.Draining, Left: m.ConnectionsLeft}
	}
	return s.nameOf(&m), s.stillNeeded(&m, load, h.Local().HasHolder()), nil
}

// stillNeeded returns why clients would suffer if member m were switched off now, or "" if they would
// not. hasHolder says that the cluster has addresses that one node must hold.
func (s *clusterStatus) stillNeeded(m *cluster.MemberStatus, load nodeLoad, hasHolder bool) string {
	switch {
	case load.Holds:
		return "it holds the addresses"
	case load.Draining:
		return facts.DrainingText(load.Left)
	case s.anycast && !s.AnnouncesWithout(m.ID):
		return "no other node is known to announce the addresses"
	case m.Announcing && len(s.Relievers(m)) == 0:
		return "the other nodes that announce reach fewer servers"
	case m.Announcing:
		return "it announces the addresses"
	case load.Left > 0:
		return facts.ConnectionsText(load.Left) + " left"
	case !hasHolder && !s.runsWithout(m):
		return "no other node is known to serve"
	case !hasHolder:
		return ""
	case s.Holder == "" || s.Holder == m.ID.String():
		return "no other node is known to hold the addresses"
	case s.NeedsVote(m.ID):
		return "without it there is no quorum, and no node would hold the addresses"
	case m.Alive && s.withDrainedOff().NeedsVote(m.ID):
		return "the quorum would depend on another drained node, which may be switched off too; undrain the one that stays"
	}
	return ""
}

// withDrainedOff returns the status as if all drained nodes but the holder had been switched off.
// Each of them may already have been told that it can be.
func (s *clusterStatus) withDrainedOff() cluster.NodeStatus {
	after := s.NodeStatus
	after.Members = slices.DeleteFunc(slices.Clone(s.Members), func(m cluster.MemberStatus) bool { return m.Drained && !m.Holding })
	return after
}

// runsWithout reports whether a node other than m is alive and no witness.
func (s *clusterStatus) runsWithout(m *cluster.MemberStatus) bool {
	return slices.ContainsFunc(s.Members, func(o cluster.MemberStatus) bool { return o.ID != m.ID && o.Alive && o.Role != cluster.RoleWitness })
}

// closeDrain answers `cluster close NODE`.
func (h *Handler) closeDrain(ctx context.Context, r request) error {
	var load nodeLoad
	err := h.queryJSON(ctx, r.arg(0), askEndDrain, &load)
	if err == nil {
		fmt.Fprintf(r.w, "closed %d\n", load.Left)
	}
	return h.finishClusterCommand(r, err)
}

// endDrainTimeout is how long the resets at the end of a drain may take.
const endDrainTimeout = 2 * time.Second

// endDrain ends this node's drain, if there is one, and returns when it is over.
func (h *Handler) endDrain(ctx context.Context) ([]byte, error) {
	load := h.ownLoad()
	switch {
	case load.Holds && !load.Draining:
		return nil, errors.New("it holds the addresses and is not draining; cluster transfer moves them")
	case !load.Draining:
		return json.Marshal(nodeLoad{})
	}
	h.abortDrain()
	ctx, cancel := context.WithTimeout(ctx, endDrainTimeout)
	defer cancel()
	if wait.Until(ctx, 10*time.Millisecond, func() bool { return !h.selfStatus().Drain.Draining }) != nil {
		return nil, errors.New("its drain is still ending; penctl cluster shows when it has")
	}
	return json.Marshal(load)
}

// moveObstacle returns why a planned move would reset the holder's connections; empty: nothing is
// known against it.
func (s *clusterStatus) moveObstacle() string {
	for i := range s.Members {
		if m := &s.Members[i]; m.Holding && m.Alive {
			return m.MoveObstacle
		}
	}
	return ""
}
