package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// report is the Markdown that a benchmark has printed.
type report string

// Find returns the first group of a regular expression.
func (r report) Find(pattern string) (report, error) {
	match := regexp.MustCompile(pattern).FindStringSubmatch(string(r))
	if match == nil {
		return "", fmt.Errorf("nothing in the report matches %q", pattern)
	}
	return report(match[1]), nil
}

// Cell returns a cell of the first table that has the column, and a row that begins with those cells.
func (r report) Cell(column string, row ...string) (string, error) {
	at := -1
	for line := range strings.Lines(string(r)) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		switch {
		case line[0] != '|':
			at = -1
		case at < 0:
			at = slices.Index(cells, column)
		case len(cells) > max(at, len(row)) && slices.Equal(cells[:len(row)], row) && cells[at] != "-":
			return cells[at], nil
		}
	}
	return "", fmt.Errorf("the report has no figure in column %q of row %q", column, row)
}
