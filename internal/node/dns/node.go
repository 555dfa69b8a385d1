package dns

import (
	"pen/internal/config"
	"pen/state"
)

// Node is what only the node that does the lookups can say about their answers.
type Node interface {
	// Local returns its own settings.
	Local() *config.Local
	// Failed returns the slots of the servers of s that have failed, as this node sees them. The state does not
	// show that while there is no quorum.
	Failed(s *state.Service) map[int]bool
}

// failedIn returns the slots of the servers of s that lose their address with their name. With single_primary
// there are none: the failure is forgotten with the address, so a former primary would return as a new server,
// and get writes beside its successor.
func failedIn(node Node, s *state.Service) map[int]bool {
	if s.Health.SinglePrimary {
		return nil
	}
	return node.Failed(s)
}
