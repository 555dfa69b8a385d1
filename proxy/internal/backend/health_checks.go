package backend

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"pen/internal/base/inet"
	"pen/internal/base/textfmt"
	"pen/internal/health"
	"pen/state"
)

// If a service has health checks, the serving node checks its regular servers, except those in maint.
// Failed checks set server.down; a failed connect sets the mark, server.failedAt. Either makes clients
// skip the server, and the two are cleared separately, so that a passing check on another port does not
// revive a server that refuses clients. A standby checks less often, see health_standby.go.

// checkedServer is a server and the service that it is checked for.
type checkedServer struct {
	*Service
	*Server
}

// Update recomputes which servers are checked and probed: those of the services that this node
// serves, or would serve after a failover. Call it when the services, their settings or
// MonitorOptions.Serving have changed.
func (h *Monitor) Update() {
	h.retrier.wakeUp()
	h.mu.Lock()
	defer h.mu.Unlock()
	plans := map[checkedServer]health.Plan{}
	var onStandby []checkedServer
	for _, s := range h.opts.Services() {
		cfg := s.config.Load()
		serving := h.opts.Serving()
		s.noteHolding(serving && !h.opts.NoHolder)
		s.followRole(serving)
		serves := h.serves(s) && (s.prober.HasClients() || cfg.Engine() == state.EngineDirect) && h.mayRun(cfg)
		for i := range cfg.slots {
			v := cfg.slots[i].server
			watched := serves && cfg.check != nil && cfg.isChecked(&cfg.slots[i]) && v.operatorState() != state.Maint
			if v.watched.Swap(watched) && h.opts.CheckOnStandby && !h.serves(s) {
				v.forgetOwnVerdict(cfg)
			}
			if !watched {
				s.forgetRole(v)
			}
			if !watched && !cfg.checksRole && (h.serves(s) || !s.awaitsVerdict(v)) {
				v.firstCheck.Store(nil)
			}
			if cfg.check == nil && v.clearDown() {
				s.reporter.queue(v)
				if s.noteTransition(v, "is not checked any more") {
					s.log.Info("server is up", "service", s.name, v.Attrs(), "why", "it is not checked any more")
				}
			}
			switch key := (checkedServer{s, v}); {
			case watched:
				plans[key] = h.plan(s, cfg, v, cfg.check)
			case h.opts.CheckOnStandby &&
				!h.opts.Serving() &&
				cfg.canCheckOnStandby() &&
				cfg.isChecked(&cfg.slots[i]) &&
				v.operatorState() != state.Maint:
				plans[key] = h.standbyPlan(s, cfg, v)
				onStandby = append(onStandby, key)
			default:
				v.answer.Store(notAsked)
			}
		}
		s.updateAllDownPolicy()
	}
	setStandbyInterval(plans, onStandby)
	h.logWithheld(plans)
	h.scheduler.Set(plans)
}

// mayRun reports whether this node may run a service's health check. A check by a program needs this
// node's permission, see Allow.
func (h *Monitor) mayRun(cfg *serviceConfig) bool {
	allowed := h.programs.Load()
	return cfg.check == nil || cfg.check.Program() == "" || (allowed != nil && slices.Contains(*allowed, cfg.check.Program()))
}

// healthPort returns the health_port for v, or 0 if none is set. It must use the same rule as
// state.Settings.PasswordUse, so that a password is sent only to the port for which it is allowed.
func (cfg *serviceConfig) healthPort(v *Server) uint16 {
	return cfg.Health.PortFor(cfg.Configuration(v.index))
}

// hasPortForChecks reports whether the checks of v go to another port than its clients.
func (cfg *serviceConfig) hasPortForChecks(v *Server) bool {
	port := cfg.healthPort(v)
	return v.path == "" && port != 0 && port != cmp.Or(v.addr.Port(), cfg.Listen.Addr.Port())
}

// failedCheckPort returns the port at which v fails its checks, if clients use another port; otherwise
// 0.
func (cfg *serviceConfig) failedCheckPort(v *Server) uint16 {
	if v.down.Load() == nil || !cfg.hasPortForChecks(v) {
		return 0
	}
	return cfg.healthPort(v)
}

// checkPortAttr returns failedCheckPort as a log attribute. For 0 the attribute is empty, and the log
// omits it.
func (s *Service) checkPortAttr(v *Server) slog.Attr {
	if port := s.config.Load().failedCheckPort(v); port != 0 {
		return slog.Int("health_port", int(port))
	}
	return slog.Attr{}
}

// plan returns the plan for checking v with its service's health settings.
func (h *Monitor) plan(s *Service, cfg *serviceConfig, v *Server, check *health.Check) health.Plan {
	address := v.String()
	if port := cmp.Or(cfg.healthPort(v), v.addr.Port(), cfg.Listen.Addr.Port()); v.path == "" {
		address = netip.AddrPortFrom(v.addr.Addr(), port).String()
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		host, port = address, ""
	}
	plan := health.Plan{
		Check: check, Down: v.down.Load() != nil,
		Interval:     time.Duration(cfg.Health.Interval) * time.Millisecond,
		Timeout:      time.Duration(cfg.Health.Timeout) * time.Millisecond,
		Rise:         cfg.Health.Rise,
		Fall:         cfg.Health.Fall,
		FastInterval: time.Duration(cfg.Health.FastInterval) * time.Millisecond,
		Server: &health.Server{
			Address: address,
			Host:    cfg.Health.Host,
			UDP:     cfg.Protocol == state.UDP,
			Args:    []string{s.name, strconv.Itoa(v.Number()), host, port},
			Dial: func(ctx context.Context, network string) (net.Conn, error) {
				return s.prober.Dial(ctx, v, network, address)
			},
			Open: func(eager bool) (*health.Socket, error) { return s.prober.Open(v, address, eager) },
		},
	}
	for _, header := range cfg.HealthHeaders {
		plan.Server.Headers = append(plan.Server.Headers, health.Header(header))
	}
	if cfg.checksRoleIndirectly(v) {
		plan.ProbeClientPort = func(ctx context.Context) error { return s.prober.Probe(ctx, v, v.String()) }
	}
	plan.Server.PortForChecks = cfg.hasPortForChecks(v)
	plan.Server.SawCertificate = func(seen health.Validity) { v.certificate.Store(&seen) }
	if first := v.firstCheck.Load(); first != nil {
		plan.Due = first.after
	}
	if _, literal := inet.ParseAddr(v.HostName()); !literal && v.path == "" {
		plan.Server.Name = v.HostName()
	}
	if check.LogsIn() {
		plan.Server.Login = h.login(cfg, v)
	}
	if address == v.String() {
		s.prober.Secure(plan.Server, v)
	}
	return plan
}

// recordVerdict sets a server down or up after a check, and reports whether the result counts. The
// result does not count if this node has meanwhile stopped checking the server, because no later check
// would set the server up again.
func (v *Server) recordVerdict(r health.Result, now state.Time) bool {
	v.sync.mu.Lock()
	defer v.sync.mu.Unlock()
	if !v.watched.Load() {
		return false
	}
	old := v.down.Load()
	switch {
	case r.Down && r.Err != nil:
		// The reason is shortened and made printable, because the state refuses a long reason, or one
		// with a control character.
		down := state.Down{Since: now, Reason: textfmt.Truncate(textfmt.Printable(r.Err.Error()), state.MaxReason)}
		// Since is kept only while the kind of cause stays the same. A database replica, down for its
		// role, thus gets a new Since when it dies. A second primary keeps its Since even then.
		if old != nil &&
			(health.SameCause(old.Reason, down.Reason) || (health.IsSecondPrimary(old.Reason) && health.IsSecondPrimary(down.Reason))) {
			down.Since = old.Since
		}
		v.down.Store(&down)
	case !r.Down && old != nil:
		v.down.Store(nil)
	}
	return true
}

// note handles the result of a check: it updates, replicates and logs the server's health.
func (h *Monitor) note(k checkedServer, r health.Result) {
	s, v := k.Service, k.Server
	defer s.noteFirstCheck(v, r)
	v.checks.Add(1)
	v.noteCheckResult(r.Err)
	if r.ObserveOnly {
		return
	}
	s.noteCheckWithoutConnect(v, r)
	now := s.reporter.clock.At(time.Now())
	s.judging.Lock()
	old := v.down.Load()
	wasPrimary := v.isKnownPrimary()
	r = s.config.Load().judge(v, old, r)
	counts := v.recordVerdict(r, now)
	var rival *Server
	if !wasPrimary && v.isKnownPrimary() {
		rival = s.config.Load().primaryBeside(v, now)
	}
	s.judging.Unlock()
	if !counts {
		return
	}
	if errors.Is(r.Err, health.ErrSecondPrimary) && (old == nil || !health.IsSecondPrimary(old.Reason)) {
		s.log.Warn("server is a second primary, and stays out", "service", s.name, v.Attrs())
	}
	if rival != nil {
		s.log.Warn("server is up beside another primary, and writes to one of them may be lost",
			"service", s.name, v.Attrs(), "other", rival.String())
	}
	s.updateAllDownPolicy()
	if r.Err == nil {
		s.noteAnsweredCheck(v, now)
	}
	if (r.Down && s.mustReset(v, now)) || (r.Changed && !r.Down) { // v may succeed a former primary
		s.toReset.Send()
	}
	if r.Changed || (old != nil && !health.SameCause(old.Reason, v.downNow().Reason)) {
		v.sync.mu.Lock()
		v.sync.resent = false
		v.sync.mu.Unlock()
		s.reporter.queue(v)
	}
	if !r.Changed {
		return
	}
	reason := "passes its health checks"
	if r.Down {
		reason = r.Err.Error()
	}
	turned := s.noteTransition(v, reason)
	switch {
	case !turned && !errors.Is(r.Err, health.ErrMismatch):
		// No transition was announced. Either this node is not serving, the server was removed, or
		// failed connects or silence have it down regardless of this result.
		s.log.Debug("health checks of a server that fails", "service", s.name, v.Attrs(),
			"check", s.checkName(), "passed", !r.Down, "why", r.Err, s.checkPortAttr(v))
	case !r.Down:
		s.log.Info("server is up", "service", s.name, v.Attrs(), "check", s.checkName(),
			"after", (time.Duration(now-old.Since) * time.Millisecond).Round(time.Second))
	case errors.Is(r.Err, health.ErrMismatch):
		s.log.Error("server is down, and its health check can never succeed",
			"service", s.name, v.Attrs(), "check", s.checkName(), "why", r.Err, s.checkPortAttr(v))
	default:
		s.log.Warn("server is down", "service", s.name, v.Attrs(),
			"check", s.checkName(), "why", r.Err, s.checkPortAttr(v))
	}
	if cfg := s.config.Load(); r.Down && cfg.noneUp(now) {
		s.log.Error("all servers are down by their health checks", "service", s.name, "clients", cfg.whenAllDown(now))
	}
}

func (s *Service) checkName() string {
	if cfg := s.config.Load(); cfg.check != nil {
		return cfg.check.Summary()
	}
	return ""
}

// configureCheck parses a service's health check. A check unknown to this version counts as none.
func configureCheck(log *slog.Logger, sv *state.Service) *health.Check {
	if sv.Health.Check == "" {
		return nil
	}
	c, err := health.ParseText(sv.Health.Check)
	if err != nil {
		log.Error("health check not usable", "service", sv.Name, "err", err)
		return nil
	}
	if c.None() {
		return nil
	}
	return c
}

// isChecked reports whether the slot has a server that can be checked. With direct server return the
// server needs no port.
func (cfg *serviceConfig) isChecked(slot *serverSlot) bool {
	return slot.usable || (cfg.Engine() == state.EngineDirect && slot.hasAddr())
}

// isDown reports whether clients skip v because it fails its health checks.
func (cfg *serviceConfig) isDown(v *Server) bool {
	return cfg.check != nil && v.down.Load() != nil && !cfg.verdicts.ignored.Load()
}

// downNow returns since when v has failed its health checks, and why; zero if it passes.
func (v *Server) downNow() state.Down {
	if d := v.down.Load(); d != nil {
		return *d
	}
	return state.Down{}
}

// clearDown clears v's down state when its checks are removed, and reports whether it was down.
func (v *Server) clearDown() bool {
	n := &v.sync
	n.mu.Lock()
	defer n.mu.Unlock()
	d := v.down.Swap(nil)
	if d != nil {
		n.cleared = d.Since
	}
	return d != nil
}

// forgetOwnVerdict replaces this node's health verdict on v with the replicated one.
// Call it when this node stops serving. This node may have been the only one that
// could not reach the server, and there may be no new view to correct its verdict.
func (v *Server) forgetOwnVerdict(cfg *serviceConfig) {
	v.sync.mu.Lock()
	defer v.sync.mu.Unlock()
	// A server that only this node has found down may be a database replica by now, so it must pass a
	// check before it gets clients.
	if cfg.checksRole && v.down.Load() != nil && v.sync.stateDown.Since == 0 {
		v.firstCheck.Store(&firstCheck{after: time.Now()})
	}
	v.updateDown(v.sync.stateDown, viewContext{})
}

// updateDown adopts the replicated health verdict d, unless this node checks v itself. In that case the
// result outdated says that the state disagrees with this node's verdict, which should be proposed
// again. That is normally reported only once: nodes that all serve clients may see different results,
// and would overwrite each other forever. It is always reported if d is overruled (see
// adoptRoleVerdict), or is health.Admitted, which is not the result of any node's check.
func (v *Server) updateDown(d state.Down, marked viewContext) (outdated bool) {
	was := v.sync.stateDown
	v.sync.stateDown = d
	if d.Since != 0 && d.Since == v.sync.cleared && !v.watched.Load() {
		// This node has cleared the verdict d, and is about to replicate that.
		return false
	}
	if !v.watched.Load() && (v.down.Load() == nil) != (d.Since == 0) {
		v.transitions.changedExternally.Store(true)
	}
	switch {
	case v.watched.Load():
		overruled := v.adoptRoleVerdict(was, d, marked)
		outdated = (!v.sync.resent || overruled || d.Reason == health.Admitted) && v.sync.lacksDown(v.downNow())
		v.sync.resent = v.sync.resent || outdated
		return outdated
	case d.Since == 0:
		v.down.Store(nil)
	default:
		v.down.Store(&d)
	}
	return false
}
