package daemon

import (
	"context"
	"errors"
	"slices"
	"time"

	"pen/internal/config"
	"pen/internal/node/preflight"
	"pen/internal/node/reload"
	"pen/internal/node/review"
	"pen/state"
)

// Change checks, commits and applies a change. No lock is held during the commit, so other commands
// are answered meanwhile, even without a quorum. Operations that were planned on an older view are
// tried on the current one.
func (d *daemon) Change(ctx context.Context, by string, ops []state.Op, local func(*config.Local), forced bool) error {
	next := *d.local.Load()
	local(&next)
	opened, err := d.logs.Prepare(ctx, &next)
	if err != nil {
		return err
	}
	defer opened.Discard()
	defer d.expectLocal(&next)()
	if len(ops) > 0 {
		if err := d.changeState(ctx, by, ops, forced); err != nil {
			return err
		}
	}
	d.setLocal(func(l *config.Local) { // not next: they may have changed meanwhile
		local(l)
		opened.Commit()
	})
	return nil
}

// CatchUp implements commands.Daemon.
func (d *daemon) CatchUp(ctx context.Context) { d.hooks.catchUp(ctx) }

// changeState commits a change of the state and applies it to the data plane.
func (d *daemon) changeState(ctx context.Context, by string, ops []state.Op, forced bool) error {
	if err := d.committer.changeable(forced); err != nil {
		return err
	}
	lastFailure := d.applyErr.Load()
	// A forced change skips the flush: observations can not be committed without a quorum.
	if slices.ContainsFunc(ops, reload.SetsFailure) && d.hasListeners() && !forced {
		// Commit what this node has observed of the server first, so that it does not overwrite the
		// operator's change.
		if err := d.proxy.Flush(ctx); err != nil {
			return err
		}
		if err := d.applyChange(lastFailure); err != nil {
			return err
		}
	}
	stamp := state.Timestamp{Wall: state.At(time.Now())}
	c := state.Command{Time: d.clock.At(time.Now()), By: d.Author(by), Ops: append(slices.Clip(ops), stamp)}
	c, err := d.checkProposal(ctx, c)
	if err != nil {
		return err
	}
	c, err = d.checkChange(ctx, c)
	if err != nil {
		return err
	}
	before := d.state.View()
	res, err := d.committer.commit(ctx, c, forced)
	if err = errors.Join(err, res.Err); err != nil && d.hasListeners() {
		d.change.Lock()
		defer d.change.Unlock()
		_ = d.proxy.Prepare(d.revisions.WithFiles(d.host.files(d.state.View())), d.proxyLocal()) // closes what was opened for the change
	}
	if err != nil {
		return err
	}
	defer d.warnOfLosses(ctx, before, d.state.View()) // it may read files, which clients must not wait for
	return d.applyChange(lastFailure)
}

// checkChange validates the settings that a command would produce and opens the listeners they
// need, which is the step that can fail. If a concurrent change closes them before this one is
// committed, they are reopened when it is applied.
func (d *daemon) checkChange(ctx context.Context, c state.Command) (state.Command, error) {
	d.change.Lock()
	defer d.change.Unlock()
	c, view, err := d.previewChange(ctx, d.state.View(), c)
	if err != nil || !d.hasListeners() {
		return c, err
	}
	return c, d.proxy.Prepare(d.host.files(view), d.proxyLocal())
}

// previewChange returns a command as it would be committed, and the validated settings after it.
func (d *daemon) previewChange(ctx context.Context, before *state.View, c state.Command) (_ state.Command, after *state.View, err error) {
	if c, err = d.committer.withLevel(c); err != nil {
		return c, nil, err
	}
	if after, err = before.Preview(c); err != nil {
		return c, nil, err
	}
	after = d.revisions.WithFiles(after)
	running := d.process(ctx, before)
	if review.Of(ctx) != nil { // unlike a rollback or a restore, it brings new files
		err = preflight.CheckAddedLines(running.View, after)
	}
	return c, after, errors.Join(err, running.Command(after))
}
