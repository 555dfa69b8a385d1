package config

import (
	"fmt"
	"strings"

	"pen/state"
)

// RemovesEntry reports whether the statement is `acl LIST remove ENTRY`.
func (s *Statement) RemovesEntry() bool {
	return s.Context == InControl && s.Keyword.Name == "acl" && len(s.Args) > 1 && s.Args[1].Text == "remove"
}

// removeEntryOps returns the operations that remove an entry. If the command names neither permit nor
// deny, it removes both kinds of entry for the address.
func removeEntryOps(s *Statement, v *state.View) (ops []state.Op, _ error) {
	verbs, who := []string{"permit", "deny"}, s.ArgTexts(2)
	if len(who) > 0 && (who[0] == "permit" || who[0] == "deny") {
		verbs, who = who[:1], who[1:]
	}
	if len(who) > 2 || (len(who) == 2 && strings.ContainsAny(who[0], ":/")) {
		return nil, rejectedWith("", fmt.Errorf("acl %v remove takes one entry", s.List()))
	}
	for _, verb := range verbs {
		entries, err := parseEntries(append([]string{verb}, who...))
		if err != nil {
			return nil, rejectedWith("", err)
		}
		for _, entry := range entries {
			if v.List(s.List()).Has(entry) {
				ops = append(ops, state.RemoveACLEntry{List: s.List(), Entry: entry})
			}
		}
	}
	if ops == nil {
		return nil, rejectedWith("", fmt.Errorf("access list %v has no entry %q; see penctl acl %[1]v", s.List(), strings.Join(s.ArgTexts(2), " ")))
	}
	return ops, nil
}
