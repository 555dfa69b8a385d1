package proxy

import (
	"sync/atomic"
	"time"

	"pen/state"
)

// verdicts are what the checks of a service's servers have come to together.
type verdicts struct {
	// ignored: clients are sent where they would be without checks, see whenAllDown.
	ignored atomic.Bool
	// refusing: nobody is served, see whenAllDown.
	refusing atomic.Bool
}

// What becomes of clients while no server passes its checks.
const (
	clientsStay   = "go on as without checks"
	clientsMove   = "get the emergency server"
	clientsRefuse = "are refused"
)

// whenAllDown is for a service of which all servers fail their checks. That is more likely about
// what is asked, or about something that all of them need, than about each of them. So the
// checks do not count then, unless there is somebody else for that case, or a server that fails is
// the wrong one, or the operator wants it so.
func (cfg *serviceConfig) whenAllDown(now state.Time) string {
	switch {
	case cfg.emergency != nil && cfg.emergency.usable && !cfg.Stubborn && !cfg.isSkipped(cfg.emergency.server, now):
		return clientsMove
	case cfg.refusesWhenDown():
		return clientsRefuse
	}
	return clientsStay
}

// refusesWhenDown reports whether no client may meet a server that fails its checks.
func (cfg *serviceConfig) refusesWhenDown() bool {
	return cfg.check != nil && (cfg.check.Exclusive() || cfg.Health.AllDown == state.AllDownRefuse)
}

// noneUp reports whether all servers fail their checks, but for those that are taken out.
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

// updateAllDownPolicy looks whether the checks count.
func (s *service) updateAllDownPolicy() {
	cfg, now := s.config.Load(), s.reporter.clock.At(time.Now())
	none := cfg.noneUp(now)
	s.ignored.Store(none && cfg.whenAllDown(now) == clientsStay)
	s.refusing.Store(none && cfg.whenAllDown(now) == clientsRefuse)
}

// isForbidden reports whether no client may meet v, also if there is no other.
func (cfg *serviceConfig) isForbidden(v *server) bool {
	return cfg.refusesWhenDown() && v.down.Load() != nil
}
