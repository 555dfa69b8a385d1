package daemon

import (
	"context"

	"pen/internal/admin/control"
	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/internal/node/dns"
	"pen/internal/node/reload"
	"pen/state"
)

// Revert resets the settings to those of a file, in one change, and returns the differences. With
// check it changes nothing.
func (d *daemon) Revert(ctx context.Context, by string, file *state.View, check, forced bool) ([]config.Difference, error) {
	d.reloadMu.Lock()
	defer d.reloadMu.Unlock()
	if control.HasLeft(ctx) {
		return nil, errInterrupted
	}
	d.hooks.catchUp(ctx)
	now := d.state.View()
	// With revisions, file may have the settings of the previous revision, which must not become the
	// seed.
	if now.Revision().Number > 0 {
		var err error
		if file, err = reload.LastFileSettings(now); err != nil {
			return nil, err
		}
	}
	want, err := dns.KeepAddresses(file, now)
	if err != nil {
		return nil, err
	}
	kept, err := reload.GoingBack(want, now)
	if err != nil {
		return nil, err
	}
	if kept, err = d.keepWithheld(ctx, kept, now); err != nil {
		return nil, err
	}
	changes := config.Differences(now, kept)
	if len(changes) == 0 || check {
		return changes, nil
	}
	remember, err := reload.SeedOf(want)
	if err != nil {
		return nil, err
	}
	ops := append([]state.Op{state.IfSeed{Sum: now.SeedSum()}}, state.Merge(now, kept, now)...)
	return changes, d.Change(ctx, by, append(ops, remember), func(*config.Local) {}, forced)
}

// keepWithheld returns the settings want without the defaults that would stop a site of now, and warns of each.
func (d *daemon) keepWithheld(ctx context.Context, want, now *state.View) (*state.View, error) {
	lines, err := d.file.sharedLines(now)
	if err != nil {
		lines = config.MentionedIn(nil) // an unreadable revision must not block the way back to its settings
	}
	kept, err := want.Preview(state.Command{Ops: reload.State{View: now}.KeepWithheld(want, lines, d.local.Load())})
	if err != nil {
		return nil, err
	}
	for _, x := range config.Differences(want, kept) {
		if !x.Second {
			notice.Warn(ctx, "the default `%s` is left out, since it could stop the site; see penctl doctor", x.Line)
		}
	}
	return kept, nil
}
