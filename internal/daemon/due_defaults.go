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
	if err := d.detectDNSAlone(ctx); err != nil {
		d.log.Warn("DNS on port 53 is not detected: run penctl cluster level", "err", err)
	}
	for wait.Sleep(ctx, dueDefaultsInterval) {
		if err := d.detectDNSAlone(ctx); err != nil {
			d.log.Debug("DNS on port 53 is not detected yet", "err", err)
		}
		if !slices.ContainsFunc(d.state.View().Services, servesWhenAllDown) || !d.leads() {
			continue
		}
		if err := d.proposeDueDefaults(ctx); err != nil {
			d.log.Debug("a new default is not applied yet", "err", err)
		}
	}
}

// detectDNSAlone gives a standalone node the default of udp_dns. That needs a state level to which nothing
// else may ever raise such a node.
func (d *daemon) detectDNSAlone(ctx context.Context) error {
	if d.local.Load().Clustered() || d.state.View().Level() >= state.DetectDNSLevel {
		return nil
	}
	// During a reload, the settings may be newer than the lines.
	if !d.reloadMu.TryLock() {
		return nil
	}
	defer d.reloadMu.Unlock()
	v := d.state.View()
	lines, err := d.file.sharedLines(v)
	if err != nil {
		return err
	}
	ops := lines.DetectDNS(v)
	if len(ops) == 0 {
		return nil
	}
	return d.Change(ctx, "upgrade", ops, func(*config.Local) {}, false)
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
