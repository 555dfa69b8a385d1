package config

import (
	"slices"
	"strings"

	"pen/state"
)

// keySources are the words after `balance hash` that begin a key.
var keySources = []string{string(state.KeyInQuery), string(state.KeyInHeader), string(state.KeyIsPath)}

// keyOf returns the key of a `balance` line, as state.ParseHashKey reads it; empty: it has none.
func keyOf(s *Statement) string {
	if len(s.Args) < 2 || !slices.Contains(keySources, s.Args[1].Text) {
		return ""
	}
	return strings.Join(s.ArgTexts(1), " ")
}

// hashKeyOps returns the operation that sets or clears the hash key. The option needs a state level, so
// no operation is returned for a service that neither has a key nor gets one.
func hashKeyOps(s *Statement, e *environment, key string) []state.Op {
	if key == "" && !e.draft.service(s.Service).hasKey {
		return nil
	}
	return []state.Op{set(s, state.OptHashKey, state.Text(key))}
}

// idleBesideKey warns about stickiness lines in a service that hashes a request key, where they have no
// effect. Lines of `defaults` are exempt, since they may be meant for other services.
func (c *checkRun) idleBesideKey(statements []Statement) {
	for i := range statements {
		line := &statements[i]
		s := c.View.Service(line.Service)
		if s != nil && s.HashesKey() && !line.Inherited && asksForStickiness(line) {
			c.idlef(positionOf(line), "%s has no effect beside balance hash %v, which remembers nothing", line.Keyword.Name, s.HashKey)
		}
	}
}

// unlikelyKey warns of a key that no request is likely to have: one that is written as in nginx's files,
// or a header that pen drops.
func (c *checkRun) unlikelyKey(s *state.Service) {
	name := s.HashKey.Name
	at := position{s.Name, "balance", 0}
	const consequence = "requests without a key of exactly this name are hashed by the client's address"
	switch {
	case !s.HashesKey():
	case strings.HasPrefix(name, "$"):
		c.warnf(at, "the key %s begins with $, but pen has no variables: %s", name, consequence)
	case strings.HasSuffix(name, ";"):
		c.warnf(at, "the ; is part of the key %q: %s", name, consequence)
	case s.HashKey.Source == state.KeyInHeader && DropsHeader(s, name) && !slices.Contains(ownForwardingHeaders, HeaderKey(name)):
		c.warnf(at, "%s is dropped unless http_forwarded is append, keep or off: %s", name, consequence)
	}
}

func asksForStickiness(s *Statement) bool {
	switch s.Keyword.Name {
	case "sticky":
		return len(s.Args) > 0 && s.Args[0].Text != "off"
	case "cookie", "follow":
		return len(s.Args) > 0 && !s.No
	}
	return false
}
