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
		access, protects := pathAccess[r.Kind]
		if !protects {
			continue
		}
		p := facts.ProtectedPath{Path: cmp.Or(r.Path, "/"), Access: access, Condition: conditionLabel(r.When), HasExceptions: r.Except != ""}
		if r.Kind == state.RestrictForward {
			p.Gateway = r.Value
		}
		paths = append(paths, p)
	}
	return slices.Compact(paths)
}

// conditionLabel returns a clause without its list, file or text.
func conditionLabel(c state.Clause) string {
	c.Text = ""
	c.File = ""
	if c.Client != "" {
		return strings.TrimSuffix(c.String(), " "+c.Client)
	}
	return c.String()
}
