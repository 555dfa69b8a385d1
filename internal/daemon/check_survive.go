package daemon

import (
	"fmt"

	"pen/internal/config"
	"pen/proxy"
	"pen/state"
)

// checkSurvive returns what this machine lacks for a service with `survive`.
func checkSurvive(s *state.Service, l *config.Local) (all []error) {
	if err := config.CheckSurviveSources(s, l, proxy.SourceTowards); err != nil {
		all = append(all, fmt.Errorf("%w, so connections to there end with their node: %s", err, config.SurviveSourceAdvice))
	}
	return all
}
