package main

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"pen/internal/admin/facts"
	"pen/internal/base/textfmt"
)

// topServers returns the table of a service's servers, for a screen of that width; 0: no screen. Where
// it is too wide, the reasons move below their rows, and then the last columns are left out.
func topServers(s *facts.Service, width int) string {
	const stateColumn = 3
	head := []string{"SERVER", "NAME", "ADDRESS", "STATE", "CONN", "FIRST BYTE"}
	if s.Requests != nil {
		head = append(head[:len(head)-1], "REQ/S", "ERRORS", "RESPONSE")
	}
	rows := [][]string{append(head, "SENT", "RECEIVED")}
	for i := range s.Servers {
		rows = append(rows, topServer(s, &s.Servers[i], width > 0))
	}
	columns := len(rows[0])
	lines, fits := align(rows, columns, width)
	if fits {
		return strings.Join(lines, "")
	}
	reasons := make([]string, len(rows))
	for i, row := range rows[1:] {
		if strings.Contains(row[stateColumn], ": ") {
			reasons[i+1], row[stateColumn] = "    "+row[stateColumn]+"\n", s.Servers[i].Condition.State
		}
	}
	for ; !fits && columns > stateColumn; columns-- {
		lines, fits = align(rows, columns, width)
	}
	for i := range lines {
		lines[i] += reasons[i]
	}
	return strings.Join(lines, "")
}

func topServer(s *facts.Service, v *facts.Server, onScreen bool) []string {
	condition := v.Text
	if onScreen {
		condition = withCheck(condition, v.Check)
	}
	if v.Backup {
		condition += " (backup)"
	}
	row := []string{
		strconv.Itoa(v.Number),
		cmp.Or(v.Name, "-"),
		cmp.Or(v.Address, "-"),
		condition,
		strconv.Itoa(v.Connections),
	}
	if s.Requests == nil {
		return append(row, firstByte(v), size(v.Sent), size(v.Received))
	}
	rate, errors, took := requestFigures(v.Requests)
	return append(row, rate, errors, took, size(v.Sent), size(v.Received))
}

// align returns a line with the first columns of each row, and whether all fit into width.
func align(rows [][]string, columns, width int) (lines []string, fits bool) {
	var b strings.Builder
	t := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	oneLine := strings.NewReplacer("\n", "?", "\f", "?")
	for _, row := range rows {
		fmt.Fprintln(t, " ", oneLine.Replace(strings.Join(row[:columns], "\t")))
	}
	_ = t.Flush() // into memory
	fits = true
	for line := range strings.Lines(b.String()) {
		lines = append(lines, line)
		fits = fits && (width == 0 || utf8.RuneCountInString(line) <= width+len("\n"))
	}
	return lines, fits
}

// wrap fits text to a screen of that width; 0: no screen.
func wrap(text string, width int) string { return textfmt.Wrap(text, width, "      ") }
