package config

import (
	"runtime"

	"pen/state"
)

// transparent reports `transparent` on a system other than Linux, and warns if `source` overrides it.
func (c *checks) transparent(s *state.Service) {
	at := position{s.Name, "transparent", 0}
	switch {
	case !s.Transparent:
	case runtime.GOOS != "linux":
		c.errorf(at, "transparent: only Linux lets a program connect from an address that is not its own; the servers see pen's, or that of source")
	case s.Source.IsValid():
		c.warnf(at, "transparent has no effect: source comes first, and the servers see %v", s.Source)
	}
}
