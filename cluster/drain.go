package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"pen/state"
)

// Drain makes a node, given by name, id or address, ineligible until Undrain. If the node holds the
// addresses, it gives them up once another node can take them. by names the requester, for the record.
func (n *Node) Drain(ctx context.Context, by, node string) error {
	return n.SetDrained(by, node, true, n.proposer(ctx))
}

// Undrain reverses Drain.
func (n *Node) Undrain(ctx context.Context, by, node string) error {
	return n.SetDrained(by, node, false, n.proposer(ctx))
}

// proposer returns a function that proposes a command, and fails if the state rejects it.
func (n *Node) proposer(ctx context.Context) func(state.Command) error {
	return func(c state.Command) error {
		r, err := n.Propose(ctx, c)
		return cmp.Or(err, r.Err)
	}
}

// SetDrained is Drain or Undrain with another way to commit the change, such as Fallback.Force.
func (n *Node) SetDrained(by, node string, drained bool, commit func(state.Command) error) error {
	what := "undrain"
	if drained {
		what = "drain"
	}
	s := n.Status()
	m, err := s.Find(node)
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	// Do not force a change that changes nothing: a monitoring script may repeat the command, and the
	// number of forced changes is limited. But force it if the view has no settings, since such a view
	// does not show which nodes are drained.
	if s.IsAlone() && m.Drained == drained && len(n.View().Seed) > 0 {
		return nil
	}
	ops := append(
		forgetFormerMembers(n.View(), s.Members),
		state.SetNode{Node: m.ID.String(), Drained: drained},
		state.Timestamp{Wall: state.At(time.Now())},
	)
	if err := commit(state.Command{By: by, Ops: ops}); err != nil {
		return fmt.Errorf("%s %s: %w", what, m.label(), err)
	}
	return nil
}

// forgetFormerMembers returns operations that undrain all nodes that are no longer members, if the
// list of drained nodes is full. Until it is full a removed node stays drained, since it may join
// again with its id.
func forgetFormerMembers(v *state.View, members []MemberStatus) (ops []state.Op) {
	if len(v.DrainedNodes()) < state.MaxNodes {
		return nil
	}
	for _, id := range v.DrainedNodes() {
		if !slices.ContainsFunc(members, func(m MemberStatus) bool { return m.ID.String() == id }) {
			ops = append(ops, state.SetNode{Node: id})
		}
	}
	return ops
}
