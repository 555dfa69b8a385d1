package preflight

import (
	"fmt"

	"pen/internal/config"
	"pen/proxy"
	"pen/state"
)

// directProblems checks that this machine can forward packets to the servers of a service. A running
// process checks only a service whose dsr_if or listen address changes.
func directProblems(c *subject, s *state.Service) []config.Problem {
	if c.running != nil {
		if was := c.running.View.Service(s.Name); was != nil && was.DirectLink == s.DirectLink && was.Listen == s.Listen {
			return nil
		}
	}
	if err := c.Direct(c.local, s); err != nil {
		return problem("dsr_if", fmt.Errorf("dsr_if %s: %w", s.DirectLink, err))
	}
	return nil
}

// localPortProblems checks a service's listener and its server connections against this machine's
// ephemeral ports.
func localPortProblems(_ *subject, s *state.Service) []config.Problem {
	if s.Listen.Text == "" {
		return nil
	}
	listener, connections := proxy.CheckPorts(s)
	return append(problem("listen", listener), problem("conn_max", connections)...)
}

// fileLimitProblems checks that the process can have the descriptors for all connections.
func fileLimitProblems(c *subject) []config.Problem {
	if err := c.FileLimit(c.local, c.view); err != nil {
		return []config.Problem{{Service: state.DefaultService, Keyword: "conn_max", Err: err}}
	}
	return nil
}
