package daemon

import (
	"context"
	"errors"
	"slices"
	"time"

	"pen/internal/config"
	"pen/state"
)

// Change makes a change: it is checked, agreed on and applied. Nothing is held while the others agree, so
// that who asks for something else meanwhile gets an answer, also where there is no quorum. What was planned
// on an older view is tried on the present one.
func (d *daemon) Change(ctx context.Context, by string, ops []state.Op, local func(*config.Local), forced bool) error {
	next := *d.local.Load()
	local(&next)
	opened, err := d.logs.Prepare(ctx, &next)
	if err != nil {
		return err
	}
	defer opened.Discard()
	if len(ops) > 0 {
		if err := d.changeState(ctx, by, ops, forced); err != nil {
			return err
		}
	}
	d.change.Lock()
	defer d.change.Unlock()
	next = *d.local.Load() // by now another one
	local(&next)
	opened.Commit()
	d.applyLocal(next)
	return nil
}

// changeState makes a change of the state, and brings the data plane up to it.
func (d *daemon) changeState(ctx context.Context, by string, ops []state.Op, forced bool) error {
	if err := d.node.changeable(forced); err != nil {
		return err
	}
	// What was seen of a server can not be committed without a quorum.
	if slices.ContainsFunc(ops, setsFailure) && d.hasListeners() && !forced {
		// What this node has seen of the server until now comes before the
		// operator's word about it, and not after.
		if err := d.proxy.Flush(ctx); err != nil {
			return err
		}
		if err := d.applyState(); err != nil {
			return err
		}
	}
	c, err := d.checkChange(state.Command{Time: d.clock.At(time.Now()), By: d.node.author(by), Ops: d.withTimestamp(ops)})
	if err != nil {
		return err
	}
	res, err := d.node.commit(ctx, c, forced)
	if err = errors.Join(err, res.Err); err != nil && d.hasListeners() {
		d.change.Lock()
		defer d.change.Unlock()
		_ = d.proxy.Prepare(d.state.View()) // closes what was opened for the change
	}
	if err != nil {
		return err
	}
	return d.applyState()
}

// checkChange tells why the settings can not be what a command would make of them, and opens the listeners
// that it asks for: that is what can fail. Where somebody else's change closes them before this one is
// agreed on, they are opened again with it.
func (d *daemon) checkChange(c state.Command) (state.Command, error) {
	d.change.Lock()
	defer d.change.Unlock()
	before := d.state.View()
	c, err := d.node.withLevel(c)
	if err != nil {
		return c, err
	}
	view, err := before.Preview(c)
	if err != nil {
		return c, err
	}
	if err := errorsAddedBy(before, view, *d.local.Load()); err != nil || !d.hasListeners() {
		return c, err
	}
	if err := errors.Join(d.files.check(view), d.checkDirectChange(before, view), d.checkCertificates(before, view)); err != nil {
		return c, err
	}
	return c, d.proxy.Prepare(view)
}

// withTimestamp says what time it is here, where the state remembers that.
func (d *daemon) withTimestamp(ops []state.Op) []state.Op {
	if d.state.View().Level() < 2 {
		return ops
	}
	return append(slices.Clip(ops), state.Timestamp{Wall: state.At(time.Now())})
}

// setsFailure reports whether an operation sets the mark of a server.
func setsFailure(op state.Op) bool {
	s, ok := op.(state.SetServer)
	return ok && s.Fields&(state.FieldFailedAt|state.FieldOutUntil) != 0
}

// proposeLearned takes what the data plane has learned into the state.
func (d *daemon) proposeLearned(ctx context.Context, c state.Command) (state.Result, error) {
	c, err := d.node.withLevel(c)
	if err != nil {
		return state.Result{}, err
	}
	return d.state.Propose(ctx, c)
}
