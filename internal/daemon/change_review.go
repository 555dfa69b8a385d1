package daemon

import (
	"context"
	"fmt"
	"slices"

	"pen/internal/config"
	"pen/internal/node/review"
	"pen/internal/node/revision"
	"pen/state"
)

// checkProposal has all nodes check a command, and then concludes the review of its request, if that has
// one. It returns the command as it is to be committed.
func (d *daemon) checkProposal(ctx context.Context, c state.Command) (state.Command, error) {
	before := d.state.View()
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
	if err := checkUnchanged(before, d.state.View(), c.Ops); err != nil {
		return c, err
	}
	overridden, err := r.Conclude(ctx)
	if overridden {
		c = markOverridden(c)
	}
	return c, err
}

// checkUnchanged returns an error if a setting that ops change differs between before and now. Commands do not
// wait for the tries of a change, whose operations would then overwrite them unseen.
func checkUnchanged(before, now *state.View, ops []state.Op) error {
	changed := map[string]bool{}
	for _, op := range state.Diff(before, now) {
		changed[config.Subjects(op)] = true
	}
	for _, op := range ops {
		if subject := config.Subjects(op); subject != "" && changed[subject] {
			return fmt.Errorf("nothing was changed: %s was changed meanwhile; try again", subject)
		}
	}
	return nil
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
