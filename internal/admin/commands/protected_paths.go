package commands

import (
	"cmp"
	"slices"
	"strings"

	"pen/internal/admin/facts"
	"pen/state"
)

// pathAccess has the kinds of restrictions that keep somebody out. A rate only slows clients down.
var pathAccess = map[state.RestrictionKind]facts.PathAccess{
	state.RestrictDeny:    facts.PathClosed,
	state.RestrictACL:     facts.PathListedClients,
	state.RestrictBasic:   facts.PathSignIn,
	state.RestrictForward: facts.PathSignIn,
	state.RestrictBearer:  facts.PathKey,
}

func protectedPaths(rules state.Restrictions) (paths []facts.ProtectedPath) {
	for _, r := range rules {
		if access, protects := pathAccess[r.Kind]; protects {
			paths = append(paths, facts.ProtectedPath{Path: cmp.Or(r.Path, "/"), Access: access, Condition: publicCondition(r.When)})
		}
	}
	return slices.Compact(paths)
}

// publicCondition returns a clause without its list, file or text, which would show how to get past the line.
func publicCondition(c state.Clause) string {
	c.Text = ""
	c.File = ""
	if c.Client != "" {
		return strings.TrimSuffix(c.String(), " "+c.Client)
	}
	return c.String()
}
