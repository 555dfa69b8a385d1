package backend

import (
	"sync"
	"sync/atomic"
	"time"

	"pen/state"
)

// verdicts records whether all servers of a service fail their health checks, and what then happens to
// clients, see whenAllDown.
type verdicts struct {
	// updating is held by updateAllDownPolicy, so that an older result never replaces a newer one.
	updating sync.Mutex
	// ignored is set while the health checks are ignored because all servers fail them.
	ignored atomic.Bool
	// refusing is set while clients are refused because all servers fail their health checks.
	refusing atomic.Bool
	// lastDown is the state.Time at which the last server went down, if all are down; otherwise 0.
	lastDown atomic.Int64
}

// What happens to clients while no server passes its checks, in the words of the log.
const (
	clientsStay   = "go on as without checks"
	clientsMove   = "get the emergency server"
	clientsRefuse = "are refused"
)

// whenAllDown returns what happens to clients when all servers fail their checks. The checks are
// ignored, unless an emergency server is available, only a primary should pass the check, or
// health_all_down is refuse, which the configuration implies for a service with a check.
func (cfg *serviceConfig) whenAllDown(now state.Time) string {
	switch {
	case cfg.hasEmergency(now):
		return clientsMove
	case cfg.refusesWhenDown():
		return clientsRefuse
	}
	return clientsStay
}

// hasEmergency reports whether clients can get the emergency server.
func (cfg *serviceConfig) hasEmergency(now state.Time) bool {
	return cfg.emergency != nil && cfg.emergency.usable && !cfg.Stubborn && !cfg.isUnavailable(cfg.emergency.server, now)
}

// refusesWhenDown reports whether clients must never be sent to a server that fails its checks.
func (cfg *serviceConfig) refusesWhenDown() bool {
	return cfg.check != nil && (cfg.checksRole || cfg.Health.SinglePrimary || cfg.Health.AllDown == state.AllDownRefuse)
}

// noneUp reports whether all servers fail their checks, ignoring servers that are taken out.
func (cfg *serviceConfig) noneUp(now state.Time) bool {
	if cfg.check == nil {
		return false
	}
	down := false
	for i := range cfg.slots {
		switch v := cfg.slots[i].server; {
		case !cfg.isChecked(&cfg.slots[i]) || v.isTakenOut(now):
		case v.down.Load() == nil:
			return false
		default:
			down = true
		}
	}
	return down
}

// updateAllDownPolicy recomputes whether all servers are down, and if so, whether their checks are
// ignored or clients are refused.
func (s *Service) updateAllDownPolicy() {
	s.updating.Lock()
	defer s.updating.Unlock()
	cfg, now := s.config.Load(), s.reporter.clock.At(time.Now())
	none, last := cfg.noneUp(now), state.Time(0)
	for i := 0; none && i < len(cfg.slots); i++ {
		last = max(last, cfg.slots[i].server.downNow().Since)
	}
	s.lastDown.Store(int64(last))
	s.ignored.Store(none && cfg.whenAllDown(now) == clientsStay)
	s.refusing.Store(none && cfg.whenAllDown(now) == clientsRefuse)
}

// isForbidden reports whether v's health check keeps all clients from v, even when all servers have
// failed.
func (cfg *serviceConfig) isForbidden(v *Server) bool {
	return (cfg.refusesWhenDown() && v.down.Load() != nil) || cfg.hasUnknownRole(v)
}
