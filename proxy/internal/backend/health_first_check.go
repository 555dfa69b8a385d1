package backend

import (
	"time"

	"pen/internal/health"
	"pen/state"
)

// A server that is added or made ready while this node serves is unchecked until a check passes or takes
// it down. Selection ranks it last, so it gets new clients only if no other server is available. Being
// unchecked is not replicated: a start, an upgrade or a takeover trusts the stored verdicts.
//
// If the check admits only a database's primary, it is better to delay a client than to send it to a
// replica. So every server then begins unchecked, on every node, and an unchecked server is
// unavailable; clients wait in the queue.

// firstCheck is the check that an unchecked server waits for.
type firstCheck struct {
	// Only health checks begun after this time count: earlier ones may have reached the server's old
	// process.
	after time.Time
	// drained says that the server was in the state drain, so its own clients may use it before its
	// first check.
	drained bool
}

func (v *Server) isUnchecked() bool { return v.firstCheck.Load() != nil }

// isUncheckedForAll reports whether v awaits its first check, and the wait applies even to its own
// clients. A server that returns from the state drain keeps its own clients.
func (v *Server) isUncheckedForAll() bool {
	first := v.firstCheck.Load()
	return first != nil && !first.drained
}

// uncheckReturning makes the servers that cfg returns to service wait for a first health check. Call
// it before they get their new operator state, or clients could reach them unchecked.
func (s *Service) uncheckReturning(cfg, old *serviceConfig, now state.Time) {
	if old == nil || cfg.check == nil || s.prober == nil {
		return
	}
	for i := range min(len(old.slots), len(cfg.Servers)) {
		if v := old.slots[i].server; v.isTakenOut(now) && !cfg.Servers[i].IsTakenOut(now) {
			v.firstCheck.Store(&firstCheck{
				after:   time.Now(),
				drained: v.operatorState() == state.Drain && !v.isDisabled(now),
			})
		}
	}
}

// uncheckNew makes the servers that cfg adds wait for a first health check. When a check that admits only
// a database's primary comes into force, all servers wait.
func (s *Service) uncheckNew(cfg, old *serviceConfig) {
	if cfg.check == nil || s.prober == nil {
		return
	}
	rolesUnknown := cfg.checksRole && (!old.hasSlots() || !old.checksRole)
	for i := range cfg.slots {
		if rolesUnknown || cfg.adds(i, old) {
			cfg.slots[i].server.firstCheck.Store(&firstCheck{after: time.Now()})
		}
	}
}

// noteFirstCheck ends v's wait for its first check, if the check began late enough, and has either
// passed or left v down. Call it after the verdict is recorded.
func (s *Service) noteFirstCheck(v *Server, r health.Result) {
	first := v.firstCheck.Load()
	if first == nil || r.Began.Before(first.after) || (r.Err != nil && v.down.Load() == nil) {
		return
	}
	// A former primary passes too, and a standby's check gives no verdict that would keep it out.
	if s.awaitsVerdict(v) {
		return
	}
	if v.firstCheck.CompareAndSwap(first, nil) {
		s.serveQueue(maxQueueScan)
	}
}

// needsCheck reports whether the server is unchecked, or will be when it enters service. The replicated
// state can show a server as back in service before Configure has marked it unchecked, and a status
// report in between must not call it healthy.
func (cfg *serviceConfig) needsCheck(slot *serverSlot, now state.Time) bool {
	return cfg.check != nil && (slot.server.isUnchecked() || slot.server.isTakenOut(now) || !cfg.isChecked(slot))
}

// hasUnknownRole reports whether v must get no client because it is unchecked, and may be a database
// replica.
func (cfg *serviceConfig) hasUnknownRole(v *Server) bool { return cfg.checksRole && v.isUnchecked() }

// awaitsRole reports whether no regular server is available, but a pending first health check may yet
// find the database's primary.
func (cfg *serviceConfig) awaitsRole(now state.Time) bool {
	for i := 0; cfg.checksRole && i < len(cfg.slots); i++ {
		if v := cfg.slots[i].server; cfg.slots[i].usable &&
			v.isUnchecked() &&
			v.down.Load() == nil &&
			!v.isTakenOut(now) {
			return !cfg.serves(now)
		}
	}
	return false
}
