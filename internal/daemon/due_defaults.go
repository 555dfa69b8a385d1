package daemon

import (
	"context"
	"slices"
	"time"

	"pen/internal/base/wait"
	"pen/internal/config"
	"pen/state"
)

// dueDefaultsInterval is how often the leader looks for a default that has waited for a health check.
const dueDefaultsInterval = 2 * time.Second

// applyDueDefaults proposes reload.State.DueDefaults until ctx ends. A failed attempt is simply repeated.
func (d *daemon) applyDueDefaults(ctx context.Context) {
	for wait.Sleep(ctx, dueDefaultsInterval) {
		if !slices.ContainsFunc(d.state.View().Services, servesWhenAllDown) || !d.leads() {
			continue
		}
		if err := d.proposeDueDefaults(ctx); err != nil {
			d.log.Debug("a new default is not applied yet", "err", err)
		}
	}
}

func servesWhenAllDown(s *state.Service) bool {
	return s.Health.Check != "" && s.Health.AllDown == state.AllDownServe
}

func (d *daemon) proposeDueDefaults(ctx context.Context) error {
	now := d.file.now()
	lines, err := d.file.sharedLines(now.View)
	if err != nil {
		return err
	}
	ops, err := now.DueDefaults(lines, d.local.Load(), d.proxy.LastCheck)
	if len(ops) == 0 || err != nil {
		return err
	}
	return d.Change(ctx, "upgrade", ops, func(*config.Local) {}, false)
}
