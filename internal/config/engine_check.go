package config

import "pen/state"

// engine warns about each option that is set although the service's engine does not honour it.
// Other warnings about such an option are then left out. It is no error: files of released versions
// have such lines.
func (c *checks) engine(s *state.Service) {
	e := s.Engine()
	for _, o := range state.Options() {
		at := position{s.Name, o.String(), 0}
		switch {
		case o.Global(), o.HonouredBy(e), isDefault(s, o), c.ineffective[at]:
			continue
		case o == state.OptTLSCertificate, o == state.OptACME, o == state.OptServerTLS:
			continue // errors, since the traffic would silently be unencrypted
		case e == state.EngineDirect:
			c.warnf(at, "%v has no effect with dsr_if", o)
		case o.HonouredBy(state.EngineStreams):
			c.warnf(at, "%v has no effect with protocol udp", o)
		case o.HonouredBy(state.EngineDatagrams):
			c.warnf(at, "%v has no effect without protocol udp", o)
		default:
			c.warnf(at, "%v has no effect without dsr_if", o)
		}
		c.ineffective[at] = true
	}
}

// isDefault reports whether an option has its default, that of new services or of older ones.
func isDefault(s *state.Service, o state.Option) bool {
	for _, limit := range state.NewServiceLimits(s.Name) {
		if limit.Option == o && limit.Value == s.Get(o) {
			return true
		}
	}
	return s.Get(o) == unsetSettings.Get(o)
}
