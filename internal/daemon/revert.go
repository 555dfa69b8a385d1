package daemon

import (
	"context"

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
