package commands

import (
	"cmp"

	"pen/internal/admin/facts"
	"pen/state"
)

// pathAccess has the kinds of restrictions that keep somebody out. A rate only slows clients down.
var pathAccess = map[state.RestrictionKind]facts.PathAccess{
	state.RestrictDeny:    facts.PathClosed,
	state.RestrictACL:     facts.PathListedClients,
	state.RestrictBasic:   facts.PathSignIn,
	state.RestrictForward: facts.PathSignIn,
}

func protectedPaths(rules state.Restrictions) (paths []facts.ProtectedPath) {
	for _, r := range rules {
		if access, protects := pathAccess[r.Kind]; protects {
			paths = append(paths, facts.ProtectedPath{Path: cmp.Or(r.Path, "/"), Access: access})
		}
	}
	return paths
}
