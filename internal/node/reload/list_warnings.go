package reload

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// ListWarnings names the access lists that a file has opened to unlisted clients, or removed with what
// commands have changed in them. The settings then agree with the file, so nothing else would show it.
func ListWarnings(before, after *state.View) (warnings []string) {
	if bytes.Equal(before.Seed, after.Seed) {
		return nil
	}
	seed, err := LastFileSettings(before)
	if err != nil {
		return nil // the merge has reported it
	}
	var lists []state.List
	for i := range before.ACL {
		lists = append(lists, state.Numbered(i))
	}
	for _, l := range before.Named {
		lists = append(lists, state.List{Name: l.Name})
	}
	for _, l := range lists {
		switch read, was, is := seed.List(l), before.List(l), after.List(l); {
		case is == nil && read != nil && slices.Equal(read.Entries, was.Entries):
		case is == nil:
			warnings = append(warnings, fmt.Sprintf("access list %v is removed, and no other list gets what commands have changed in it: %s", l, entryChanges(l, read, was)))
		case after.IsOpenable(l) && is.PermitsByDefault() && admitsUnlisted(is) && !admitsUnlisted(was):
			warnings = append(warnings, fmt.Sprintf("access list %v now permits every client that no entry matches, "+
				"because it no longer ends with a permit or with a deny of all addresses", l))
		}
	}
	return warnings
}

// admitsUnlisted reports whether a list permits the IPv4 clients that it does not name.
func admitsUnlisted(l *state.ACL) bool {
	admits, _ := l.AdmitsUnlisted(netip.IPv4Unspecified())
	return admits
}

func entryChanges(l state.List, from, to *state.ACL) string {
	var lines []string
	empty := state.New().View()
	for _, d := range config.Differences(empty.WithList(l, from), empty.WithList(l, to)) {
		sign := "- "
		if d.Second {
			sign = "+ "
		}
		lines = append(lines, sign+d.Line)
	}
	return strings.Join(lines, "; ")
}
