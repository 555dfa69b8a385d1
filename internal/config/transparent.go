package config

import (
	"runtime"

	"pen/state"
)

// transparent reports `transparent` on a system other than Linux, and warns if `source` overrides it.
func (c *checkRun) transparent(s *state.Service) {
	if s.Transparent && runtime.GOOS != "linux" {
		c.errorf(position{s.Name, "transparent", 0},
			"transparent: only Linux lets a program connect from an address that is not its own; the servers see pen's, or that of source")
	}
}

// withoutSource is the need of `transparent`.
func withoutSource(s *setting) string {
	if s.Source.IsValid() {
		return "has no effect: source comes first, and the servers see " + s.Source.String()
	}
	return ""
}
