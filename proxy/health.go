package proxy

import (
	"context"
	"errors"

	"pen/internal/health"
)

// AllowPrograms sets the programs that this node may run as health checks. The settings are
// cluster-wide, so a program must also be named by this node's own operator.
func (p *Proxy) AllowPrograms(files []string) {
	p.health.mu.Lock()
	p.health.programs = files
	p.health.mu.Unlock()
	p.health.update()
}

// HealthChecks returns the health check statistics of all services.
func (p *Proxy) HealthChecks() health.Figures { return p.health.monitor.Figures() }

// TryServer checks a server once, on any node, with its service's health check or with a connect.
// An error that is not the server's fault wraps health.ErrUnable.
func (p *Proxy) TryServer(ctx context.Context, service string, server int) error {
	f := p.frontend(service)
	if f == nil {
		return health.ErrUnable
	}
	cfg := f.config.Load()
	slot := cfg.slot(server)
	if slot == nil || !slot.usable {
		return health.ErrUnable
	}
	plan := p.health.standbyPlan(f, cfg, slot.server)
	err := plan.Check.Run(ctx, plan.Server)
	if !errors.Is(err, health.ErrUnable) {
		slot.server.checks.Add(1)
	}
	return err
}

// LastCheck reports whether this node's last check of a server passed, and whether there was one.
func (p *Proxy) LastCheck(service string, server int) (passed, known bool) {
	f := p.frontend(service)
	if f == nil {
		return false, false
	}
	slot := f.config.Load().slot(server)
	if slot == nil {
		return false, false
	}
	last := slot.server.answer.Load()
	return last == answered, last != notAsked
}
