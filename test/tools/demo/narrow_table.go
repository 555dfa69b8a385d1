//go:build linux

package main

import (
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
)

// shownColumns are the columns of the table of nodes that the demo shows. penctl fits that table only
// to a terminal, and the demo reads it from a pipe.
var shownColumns = []string{"NODE", "ROLE", "STATE", "ADDRESS", "ELIGIBLE"}

var (
	nodeTable = regexp.MustCompile(`(?m)^NODE  .*\n(?:\S+  .*\n)+`)
	columnGap = regexp.MustCompile(`  +`)
)

// narrowTable returns a table of nodes with only the shownColumns.
func narrowTable(table string) string {
	heading, _, _ := strings.Cut(table, "\n")
	names := columnGap.Split(heading, -1)
	var narrow strings.Builder
	w := tabwriter.NewWriter(&narrow, 0, 8, 2, ' ', 0)
	for line := range strings.Lines(table) {
		var shown []string
		for i, cell := range columnGap.Split(strings.TrimSpace(line), len(names)) {
			if slices.Contains(shownColumns, names[i]) {
				shown = append(shown, cell)
			}
		}
		_, _ = w.Write([]byte(strings.Join(shown, "\t") + "\n")) // into memory
	}
	_ = w.Flush()
	return narrow.String()
}
