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
	kept, err := reload.KeepTakenOut(want, now)
	if err != nil {
		return nil, err
	}
	changes := config.Differences(now, kept)
	own := d.file.own.Load()
	if len(changes) > 0 && now.Revision().Number == 0 { // the file may be one that a reload has refused
		if plan, statements, err := d.planOwnFile(ctx, noLookup); err == nil {
			own = examineOwnText(plan, statements)
		}
		tellOfFindings(ctx, own.findings.Strict(), false)
	}
	if len(changes) == 0 || check {
		return changes, nil
	}
	remember, err := reload.SeedOf(want)
	if err != nil {
		return nil, err
	}
	ops := append([]state.Op{state.IfSeed{Sum: now.SeedSum()}}, state.Merge(now, kept, now)...)
	if err := d.Change(ctx, by, append(ops, remember), func(*config.Local) {}, forced); err != nil {
		return changes, err
	}
	d.file.own.Store(own)
	return changes, nil
}
