package daemon

import (
	"context"
	"slices"

	"pen/internal/admin/commands"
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
	objectToOverwriting(r, before, d.state.View(), c.Ops)
	overridden, err := r.Conclude(ctx)
	if overridden {
		c = markOverridden(c)
	}
	return c, err
}

// objectToOverwriting adds to a review the settings that ops change, and that differ between before and now.
// Commands do not wait for the tries of a change, whose operations would then overwrite them unseen. The address
// that a lookup gives a server is no setting.
func objectToOverwriting(r *review.Review, before, now *state.View, ops []state.Op) {
	subjects := map[string]bool{}
	for _, op := range ops {
		subjects[config.Subjects(op)] = true
	}
	overwritten := slices.DeleteFunc(config.Differences(before, now), func(d config.Difference) bool { return !subjects[d.Subject] })
	if len(overwritten) > 0 {
		r.Object("", "this would overwrite what was changed meanwhile, so try again: "+commands.ChangeSummary(overwritten))
	}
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
