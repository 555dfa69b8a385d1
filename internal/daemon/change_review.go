package daemon

import (
	"context"
	"slices"

	"pen/internal/node/review"
	"pen/internal/node/revision"
	"pen/state"
)

// checkProposal has all nodes check a command, and then concludes the review of its request, if that has
// one. It returns the command as it is to be committed.
func (d *daemon) checkProposal(ctx context.Context, c state.Command) (state.Command, error) {
	if err := d.checkOnAllNodes(ctx, c); err != nil {
		return c, err
	}
	r := review.Of(ctx)
	if r == nil || !slices.ContainsFunc(c.Ops, changesSettings) {
		return c, nil
	}
	// Only now, since a change that the nodes do not allow must run no program, and send no password.
	if err := d.objectToOutages(ctx, r, c); err != nil {
		return c, err
	}
	overridden, err := r.Conclude(ctx)
	if overridden {
		c = markOverridden(c)
	}
	return c, err
}

// markOverridden records the word `anyway` in the author of a command and of its revision.
func markOverridden(c state.Command) state.Command {
	c.By = revision.MarkOverridden(c.By)
	c.Ops = slices.Clone(c.Ops)
	for i, op := range c.Ops {
		if add, ok := op.(state.AddRevision); ok {
			add.By = revision.MarkOverridden(add.By)
			c.Ops[i] = add
		}
	}
	return c
}
