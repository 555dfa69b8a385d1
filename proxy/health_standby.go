package proxy

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"pen/internal/health"
	"pen/state"
)

// A node that stands by asks the servers, too, so that it knows before the day of need whether it
// reaches them. What it finds is for this node alone: down is what the state says, as long as another
// has the clients. When they come here that still counts, until the first check after that, which
// decides together with those before it, see health.Plan. To go by the old results alone would send
// clients to a server that has died since; to forget them would take health_fall checks to find out
// what this node has known all the time.

// standbyCheckInterval lies between two checks of a server by a standby; more, if there are so many
// that they need a pause between them.
const standbyCheckInterval = 10 * time.Second

// What the last check of a server by this node has come to.
const (
	notAsked int32 = iota
	answered
	noAnswer
)

// connectOnlyCheck is for servers without a health check, and for those that a program checks: it may
// only do so where the clients are.
var connectOnlyCheck = func() *health.Check {
	c, err := health.ParseText("tcp")
	if err != nil {
		panic(err)
	}
	return c
}()

// canCheckOnStandby reports whether a node without the clients can ask the servers as the one that has them:
// from the address of a client, or one that only the other has, it can not.
func (cfg *serviceConfig) canCheckOnStandby() bool {
	return cfg.DirectLink == "" && !cfg.Source.IsValid() && !cfg.Transparent
}

// standbyPlan is how a server is asked by a node that may not have the clients.
func (h *healthMonitor) standbyPlan(f *frontend, cfg *serviceConfig, v *server) health.Plan {
	if cfg.check != nil && cfg.check.Program() == "" {
		p := h.plan(f, cfg, v, cfg.check)
		p.Rehearsal = true
		return p
	}
	p := h.plan(f, cfg, v, connectOnlyCheck)
	p.Rehearsal, p.Timeout = true, retryTimeout
	if dial := p.Server.Dial; cfg.Protocol == state.UDP {
		p.Server.Open = nil // every connect has to come through here
		p.Server.Dial = func(ctx context.Context, network string) (net.Conn, error) {
			c, err := dial(ctx, network)
			if errors.Is(err, syscall.ECONNREFUSED) { // its machine answers, and a datagram would prove no more
				c, _ = net.Pipe()
				return c, nil
			}
			return c, err
		}
	}
	return p
}

// setStandbyInterval gives these plans the pace of a standby.
func setStandbyInterval(plans map[checkedServer]health.Plan, these []checkedServer) {
	for _, key := range these {
		p := plans[key]
		p.Interval = max(p.Interval, standbyCheckInterval, time.Duration(len(these))*health.RehearsalPause)
		plans[key] = p
	}
}

// noteCheckResult notes what a check of this node has come to.
func (v *server) noteCheckResult(err error) {
	if err == nil {
		v.answer.Store(answered)
	} else {
		v.answer.Store(noAnswer)
	}
}

// TryServer asks a server once, as any node can: by the health check of its service, or by a connect.
// An error that says nothing about the server wraps health.ErrUnable.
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

// LastCheck reports whether the last check of a server by this node was passed, if there was one.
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
