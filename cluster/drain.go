package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"pen/state"
)

// Drain makes a node, given by name, id or address, ineligible until Undrain. by names the
// requester, for the record.
func (n *Node) Drain(ctx context.Context, by, node string) error {
	return n.setDrained(ctx, by, node, true)
}

// Undrain reverses Drain.
func (n *Node) Undrain(ctx context.Context, by, node string) error {
	return n.setDrained(ctx, by, node, false)
}

func (n *Node) setDrained(ctx context.Context, by, node string, drained bool) error {
	what := "undrain"
	if drained {
		what = "drain"
	}
	m, err := n.Status().find(node)
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	ops := []state.Op{state.SetNode{Node: m.ID.String(), Drained: drained}}
	if n.View().Level() >= 2 {
		ops = append(ops, state.Timestamp{Wall: state.At(time.Now())})
	}
	r, err := n.Propose(ctx, state.Command{By: by, Ops: ops})
	if err = cmp.Or(err, r.Err); err != nil {
		return fmt.Errorf("%s %s: %w", what, m.label(), err)
	}
	return nil
}
