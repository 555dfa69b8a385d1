package daemon

import (
	"context"

	"pen/internal/config"
	"pen/internal/dns"
	"pen/state"
)

// Revert makes the settings what a file asks for, as one change, and returns what that changes. With
// check it only tells.
func (d *daemon) Revert(ctx context.Context, by string, file *state.View, check bool) ([]config.Difference, error) {
	d.reloadMu.Lock()
	defer d.reloadMu.Unlock()
	now := d.node.latest(ctx)
	want, err := dns.KeepAddresses(file, now)
	if err != nil {
		return nil, err
	}
	changes := config.Differences(now, want)
	if len(changes) == 0 || check {
		return changes, nil
	}
	remember, err := seedOf(want)
	if err != nil {
		return nil, err
	}
	ops := append([]state.Op{state.IfSeed{Sum: now.SeedSum()}}, state.Diff(now, want)...)
	return changes, d.Change(ctx, by, append(ops, remember), func(*config.Local) {}, false)
}
