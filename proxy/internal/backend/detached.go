package backend

import (
	"log/slog"
	"slices"

	"pen/internal/health"
	"pen/proxy/internal/balance"
	"pen/state"
)

// Detached returns a Service for settings that need not be in force. It has no servers, affinity table or
// access lists, so it can only be asked for its Spec, and about a client without an address.
func Detached(sv *state.Service) *Service {
	s := &Service{name: sv.Name, log: slog.New(slog.DiscardHandler)}
	cfg := &serviceConfig{Service: sv, check: configureCheck(s.log, sv)}
	cfg.checksRole = cfg.check != nil && cfg.check.ChecksRole()
	s.config.Store(cfg)
	return s
}

// Candidates returns the slots of the regular and backup servers that get new clients if they work.
func Candidates(sv *state.Service, now state.Time) (slots []int) {
	method := balance.Params{
		Method:       balance.MethodOf(&sv.Settings),
		EqualWeights: !slices.ContainsFunc(sv.Servers, func(v state.Server) bool { return v.Weight != 0 }),
	}
	for i := range sv.Servers {
		v := &sv.Servers[i]
		needsNoPort := sv.Engine() == state.EngineDirect && v.HasIP() && !v.IP.IsUnspecified()
		switch {
		case !v.Usable() && !needsNoPort:
		case v.IsTakenOut(now), method.Excludes(v.Weight):
		case sv.Health.SinglePrimary && health.IsSecondPrimary(v.Down.Reason):
		default:
			slots = append(slots, i)
		}
	}
	return slots
}
