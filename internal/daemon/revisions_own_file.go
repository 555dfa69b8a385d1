package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"pen/internal/admin/commands"
	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/internal/node/reload"
	"pen/internal/node/revision"
	"pen/state"
)

// What a node's own file means beside revisions, and the ways from one source to the other.

// usesRevisions reports whether the shared settings of v are out of the reach of a node's file.
func usesRevisions(file *config.Local, v *state.View) bool {
	return file.StoredConfig || v.Revision().Number > 0
}

// startsDespiteErrors reports whether a start goes on if it cannot apply the settings: only a running
// node can get a better revision. In a hot upgrade the old process is that node.
func (d *daemon) startsDespiteErrors() bool {
	return d.predecessor == nil && usesRevisions(d.local.Load(), d.state.View())
}

// checkOwnFile checks a reloaded file of which only the local settings count.
func (d *daemon) checkOwnFile(ctx context.Context, file reload.Input, now *state.View) error {
	p, local, own := d.process(ctx, now), d.local.Load(), &file.Plan.Local
	beside := *file.Plan
	beside.View = p.View
	if err := p.Reload(&beside, file.Line.With(file.Statements)); err != nil {
		return err
	}
	if !own.StoredConfig {
		d.log.Warn(ignoredFile(now))
		notice.Warn(ctx, "%s", ignoredFile(now))
		return nil
	}
	seed, err := reload.LastFileSettings(now)
	if err != nil {
		return err
	}
	if err := own.CheckAllowed(seed); err != nil && !local.StoredConfig {
		return err // changing over would stop a check that works
	} else if err != nil {
		notice.Warn(ctx, "%v", err)
	}
	if now.Revision().Number == 0 { // the settings still name this machine's pages and passwords
		own.PublicFiles = slices.Compact(slices.Sorted(slices.Values(slices.Concat(own.PublicFiles, local.PublicFiles))))
		own.PasswordUses = local.PasswordUses
		notice.Hint(ctx, "the shared settings stay as they are until penctl apply FILE")
	} else {
		notice.Advise(ctx, "a reload reads only this node's own file: services, access lists and their certificates need penctl apply FILE")
	}
	return nil
}

func ignoredFile(v *state.View) string {
	return fmt.Sprintf("the shared settings come from revision %d, and those in this node's file are ignored: "+
		"replace them with stored_config, or go back to them with penctl revisions drop", v.Revision().Number)
}

// logSource tells at the start if the node's file and the revisions do not fit together.
func logSource(log *slog.Logger, file *config.Local, v *state.View) {
	switch has := v.Revision().Number > 0; {
	case has && !file.StoredConfig:
		log.Warn(ignoredFile(v))
	case !has && file.StoredConfig:
		log.Info("there is no revision yet: run penctl apply FILE")
	}
}

// DropRevisions merges this node's file and removes the revisions, in one change.
func (d *daemon) DropRevisions(ctx context.Context, by string, forced bool) ([]string, error) {
	d.reloadMu.Lock()
	defer d.reloadMu.Unlock()
	file, err := d.readAgain(ctx)
	now := d.file.now()
	switch {
	case err != nil:
		return nil, err
	case now.View.Revision().Number == 0:
		return nil, revision.ErrNone
	case file.Plan.Local.StoredConfig || d.local.Load().StoredConfig:
		return nil, errors.New("first replace stored_config with the shared settings in every node's file, and reload")
	}
	if err := d.process(ctx, now.View).Reload(file.Plan, file.Statements); err != nil {
		return nil, err
	}
	text := d.file.examineOwnText(file.Plan, file.Line.With(file.Statements))
	if err := text.refusal(); err != nil {
		return nil, err
	}
	if err := revision.CheckOwnRevocations(d.revisions.WithFiles(now.View), file.Plan.View); err != nil {
		return nil, err
	}
	ops, err := now.Merge(file.Plan)
	if err != nil {
		return nil, err
	}
	if err := d.changeState(ctx, by, append(ops, state.DropRevisions{}), forced); err != nil {
		return nil, err
	}
	d.file.own.Store(text)
	d.log.Info("revisions dropped", "by", by)
	notice.Hint(ctx, "the shared settings come from the nodes' files again")
	return commands.ChangeLines(config.Differences(now.View, d.state.View()), commands.MaxReportedChanges), nil
}
