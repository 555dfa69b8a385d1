package backend

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"syscall"
	"time"

	"pen/internal/health"
	"pen/state"
)

// A standby checks the servers too, so that it knows before a failover whether it can reach them. Its
// results stay local: while another node serves, the replicated state says which servers are down.
// After a failover the replicated verdict stays in force until the first new check, which decides
// together with the standby's earlier results, see health.Plan. Using only the earlier results would
// send clients to a server that has died since. Discarding them would cost health_fall checks to learn
// what this node already knew. While the standby alone finds a server failing, it checks at the service's
// interval, so that the failures of a network fault that has ended do not count at a failover.

// standbyCheckInterval is the least health.Plan.Interval of a standby that only observes a server.
// With many servers it grows, see setStandbyInterval.
const standbyCheckInterval = 10 * time.Second

// The result of this node's last check of a server.
const (
	notAsked int32 = iota
	answered
	noAnswer
)

// connectOnlyCheck is the standby's check for servers without a health check, and for those checked by a
// program, which a standby does not run merely to observe.
var connectOnlyCheck = func() *health.Check {
	c, err := health.ParseText("tcp")
	if err != nil {
		panic(err)
	}
	return c
}()

// canCheckOnStandby reports whether a standby can connect to the servers as the serving node does.
// It cannot use a client's address, or a source address that only the other node has.
func (cfg *serviceConfig) canCheckOnStandby() bool {
	return cfg.Engine() != state.EngineDirect && !cfg.Source.IsValid() && !cfg.Transparent
}

// standbyPlan returns the plan for checking v from a node that need not be serving.
func (h *Monitor) standbyPlan(s *Service, cfg *serviceConfig, v *Server) health.Plan {
	if cfg.check != nil && cfg.check.Program() == "" {
		p := h.plan(s, cfg, v, cfg.check)
		p.ObserveOnly = true
		p.ProbeClientPort = nil
		p.FastInterval = p.Interval
		return p
	}
	p := h.plan(s, cfg, v, connectOnlyCheck)
	p.ObserveOnly = true
	p.ProbeClientPort = nil
	p.FastInterval = 0 // these results count for no verdict
	p.Timeout = retryTimeout
	address := p.Server.Address
	p.Server = &health.Server{Address: address, Dial: func(ctx context.Context, _ string) (net.Conn, error) {
		err := s.prober.Probe(ctx, v, address)
		// For a UDP server, a refused TCP connect counts as a pass: it shows that the machine is
		// reachable, and a datagram would prove no more.
		if err != nil && (cfg.Protocol != state.UDP || !errors.Is(err, syscall.ECONNREFUSED)) {
			return nil, err
		}
		done, _ := net.Pipe()
		return done, nil
	}}
	return p
}

// setStandbyInterval lengthens the check interval in the plans of these servers to at least
// standbyCheckInterval. With many servers, it lengthens both intervals further.
func setStandbyInterval(plans map[checkedServer]health.Plan, these []checkedServer) {
	least := time.Duration(len(these)) * health.ObserveOnlyPause
	for _, key := range these {
		p := plans[key]
		p.Interval = max(p.Interval, standbyCheckInterval, least)
		if p.FastInterval > 0 {
			p.FastInterval = max(p.FastInterval, least)
		}
		plans[key] = p
	}
}

// noteCheckResult records the result of this node's latest check of v.
func (v *Server) noteCheckResult(err error) {
	if err == nil {
		v.answer.Store(answered)
	} else {
		v.answer.Store(noAnswer)
	}
}

// TryServer checks the server of s with that index once, on any node, with the service's health
// check or with a probe. An error that is not the server's fault wraps health.ErrUnable.
func (h *Monitor) TryServer(ctx context.Context, s *Service, index int) error {
	cfg := s.config.Load()
	slot := cfg.slot(index)
	if slot == nil || !slot.usable {
		return health.ErrUnable
	}
	plan := h.standbyPlan(s, cfg, slot.server)
	err := h.scheduler.Try(ctx, checkedServer{s, slot.server}, plan.Check, plan.Server)
	if !errors.Is(err, health.ErrUnable) {
		slot.server.checks.Add(1)
	}
	return err
}

// LastCheck reports whether this node's last scheduled check of a server passed. known is false if
// there was none, or if this node no longer checks the server.
func (s *Service) LastCheck(index int) (passed, known bool) {
	slot := s.config.Load().slot(index)
	if slot == nil {
		return false, false
	}
	last := slot.server.answer.Load()
	return last == answered, last != notAsked
}

// SetServedOnStandby says whether the service has clients even while this node is a standby, or
// has connections to supervise after a handover. This node then checks and probes the servers as a
// holder does, since there may be no holder, or no quorum to replicate the holder's verdicts. Call
// Monitor.Update afterwards.
func (s *Service) SetServedOnStandby(on bool) { s.servedOnStandby.Store(on) }

// SetSuspended says whether this node keeps its connections although it does not serve. Call
// Monitor.Update afterwards.
func (s *Service) SetSuspended(on bool) {
	s.keepsRoles.Store(on && s.hasUnsavedRoles())
	s.suspended.Store(on)
}

// hasUnsavedRoles reports whether only this node knows which server is the primary, as the survivor of
// a pair may. If this node then adopted the replicated verdicts, the former primary would get clients
// again and keep the new one out.
func (s *Service) hasUnsavedRoles() bool {
	cfg := s.config.Load()
	return cfg != nil && cfg.Health.SinglePrimary && slices.ContainsFunc(cfg.slots, func(slot serverSlot) bool {
		n := &slot.server.sync
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.lacksDown(slot.server.downNow())
	})
}

// judgesOnStandby reports whether s needs health verdicts of its own while this node is a standby. That
// is so if the service is served on standbys. A suspended service needs them if only this node knows
// the primary, or if it has `on_down reset`: no connection may resume on a server for which a reset was
// due meanwhile. Other suspended services do not, since their checks would mostly just find the fault
// that made this node lose its lease.
func (s *Service) judgesOnStandby() bool {
	return s.servedOnStandby.Load() ||
		s.keepsRoles.Load() ||
		(s.suspended.Load() && s.config.Load().OnDown == state.OnDownReset)
}

// serves reports whether this node checks the servers of s as a serving node does, so that its results
// count.
func (h *Monitor) serves(s *Service) bool { return h.opts.Serving() || s.judgesOnStandby() }

// followRole adapts the replication of server health to whether this node is serving. A standby that
// has clients keeps its findings local: it may be the only node that cannot reach a server. When it
// takes over, it announces and replicates what differs from the state.
func (s *Service) followRole(serving bool) {
	if !serving {
		s.reporter.local.CompareAndSwap(false, s.judgesOnStandby())
		return
	}
	if !s.reporter.local.Swap(false) {
		return
	}
	cfg := s.config.Load()
	for slot := range cfg.allSlots() {
		v := slot.server
		v.sync.mu.Lock()
		announcedDown := v.sync.stateDown.Since != 0 ||
			((v.sync.stateFailedAt != 0 || v.sync.stateSilent != 0) && cfg.Blacklist > 0)
		v.sync.resent = false
		v.sync.mu.Unlock()
		v.transitions.mu.Lock()
		v.transitions.down = announcedDown
		v.transitions.mu.Unlock()
		if why := cmp.Or(v.downNow().Reason, "found while this node stood by"); s.noteTransition(v, why) {
			s.log.Info("server changed before the takeover", "service", s.name, v.Attrs(), "down", !announcedDown, "why", why, s.checkPortAttr(v))
		}
		s.reporter.queue(v)
	}
}
