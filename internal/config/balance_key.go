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
