package daemon

import (
	"context"
	"strings"
	"time"

	"pen/internal/admin/commands"
	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/state"
)

// CheckReload returns what Reload would change, or why it would fail.
func (d *daemon) CheckReload(ctx context.Context, forced bool) (reply []string, err error) {
	d.reloadMu.Lock()
	defer d.reloadMu.Unlock()
	file, err := d.readAgain(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := d.judgeFile(ctx, file); err != nil {
		return nil, err
	}
	now := d.file.now()
	ops, err := d.reloadOps(ctx, file, now)
	if err != nil {
		return nil, err
	}
	after, err := d.dryRun(ctx, now.View, ops)
	if err != nil {
		return nil, err
	}
	local, want := d.local.Load(), &file.Plan.Local
	d.warnOfLosses(ctx, now.View, after)
	d.tellOfReload(ctx, want, now.View, after)
	next := *local
	d.applyReload(file.Plan, file.Complete)(&next)
	next.Membership = mergedMembership(next.Membership, want.Membership)
	next.Tracking = want.Tracking

	changes := append(config.Differences(now.View, after), config.LocalDifferences(local, &next)...)
	reply = append(commands.ChangeLines(changes, len(changes)), overruledByOptions(d.file.line, &d.lastLocal, want)...)
	words := append(next.NeedsRestart(want), next.Differs(want.Membership)...)
	if next.Anonymous != want.Anonymous {
		words = append(words, "control_anonymous")
	}
	if next.WebAnonymous != want.WebAnonymous {
		words = append(words, "web_anonymous")
	}
	if len(words) > 0 {
		reply = append(reply, strings.Join(words, ", ")+": changed too; the reload will say if that needs a restart")
	}
	if err := d.committer.changeable(forced); err != nil && needsQuorum(ops, now, file.Plan) {
		notice.Warn(ctx, "the shared settings cannot be changed now: %v", err)
	}
	if len(reply) == 0 {
		return []string{"no difference"}, nil
	}
	return append(reply, "nothing was done"), nil
}

// dryRun runs the checks of a change, and returns the settings after it.
func (d *daemon) dryRun(ctx context.Context, before *state.View, ops []state.Op) (*state.View, error) {
	c, after, err := d.previewChange(ctx, before, state.Command{Time: d.clock.At(time.Now()), Ops: ops})
	if err != nil {
		return nil, err
	}
	_, err = d.checkProposal(ctx, c)
	return after, err
}
