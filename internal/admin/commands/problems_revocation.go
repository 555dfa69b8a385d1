package commands

import (
	"strings"

	"pen/internal/admin/facts"
	"pen/state"
)

// revocationProblems reports the revocation lists on this node that are outdated, or whose file is damaged.
func (h *Handler) revocationProblems() (all []facts.Problem) {
	for _, s := range h.State.View().Services {
		fix := "write the CA's current list to " + s.TLS.CRLFile
		if name, stored := strings.CutPrefix(s.TLS.CRLFile, state.StoredPrefix); stored {
			fix = "get the CA's current list, then penctl replace " + name + "=FILE"
		}
		for _, err := range h.Proxy.RevocationFaults(s.Name) {
			all = append(all, facts.Problem{
				Kind: facts.RevocationList, Service: s.Name, Text: strings.ReplaceAll(err.Error(), "\n", "; "), Fix: fix,
				Why: "the last list stays in force, so clients that have been revoked since are still served",
			})
		}
	}
	return all
}
