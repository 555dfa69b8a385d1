package doctor

import (
	"pen/internal/admin/facts"
	"pen/internal/node/preflight"
)

// smallCPUQuota finds a CPU quota under which a busy holder loses its lease.
func smallCPUQuota(m *machine) ([]facts.Problem, error) {
	what, fix := preflight.SmallCPUQuota(m.local)
	if what == "" {
		return nil, nil
	}
	return []facts.Problem{{
		Advice: true, // the load may never reach the quota
		Text:   what, Why: "under load this node loses its lease again and again, and removes the addresses each time", Fix: fix,
	}}, nil
}
