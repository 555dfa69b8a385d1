package doctor

import (
	"pen/internal/admin/facts"
	"pen/internal/node/self"
)

// untrackedSession finds that nothing tells this node whether its routes reach a router.
func untrackedSession(m *machine) ([]facts.Problem, error) {
	if !m.local.RoutesUntracked() {
		return nil, nil
	}
	if me, err := self.Of(m.local); err == nil && me.Witness {
		return nil, nil
	}
	return []facts.Problem{{
		Advice: true,
		Text:   "announce route has no `track exec` for the BGP session",
		Why:    "a node whose session is down counts as serving, although no client reaches it",
		Fix:    "add `track exec /usr/share/pen/routing/bgp-session bird PROTOCOL`, or `... frr NEIGHBOR`",
	}}, nil
}
