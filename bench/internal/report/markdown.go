package report

import (
	"regexp"
	"slices"
	"strings"
)

// Markdown is the page, or what a program of bench has printed. What it lacks is shown as failed.
type Markdown string

// Find returns the first group of a regular expression.
func (m Markdown) Find(pattern string) string {
	match := regexp.MustCompile(pattern).FindStringSubmatch(string(m))
	if match == nil {
		return missing
	}
	return match[1]
}

// Cell returns a cell of the first table that has the column, and a row that begins with those cells.
func (m Markdown) Cell(column string, row ...string) string {
	at := -1
	for line := range strings.Lines(string(m)) {
		cells := cellsOf(line)
		switch {
		case line[0] != '|':
			at = -1
		case at < 0:
			at = slices.Index(cells, column)
		case len(cells) > max(at, len(row)) && slices.Equal(cells[:len(row)], row) && cells[at] != "-":
			return cells[at]
		}
	}
	return missing
}

// WithoutColumn removes a column from each table that has it.
func (m Markdown) WithoutColumn(column string) Markdown {
	var b strings.Builder
	at := -1
	for line := range strings.Lines(string(m)) {
		cells := cellsOf(line)
		switch {
		case line[0] != '|':
			at = -1
		case at < 0:
			at = slices.Index(cells, column)
		}
		if at >= 0 && at < len(cells) {
			line = row(slices.Delete(cells, at, at+1)...) + "\n"
		}
		b.WriteString(line)
	}
	return Markdown(b.String())
}

// Figure is Cell without what follows the cell's first figure in parentheses.
func (m Markdown) Figure(column string, row ...string) string {
	figure, _, _ := strings.Cut(m.Cell(column, row...), " (")
	return figure
}

// Compared words the ratio in a cell, as in "0.79 times as much". It returns "about as much" if the
// ratio's interval includes 1. quantity is "much" or "many".
func (m Markdown) Compared(quantity, column string, row ...string) string {
	match := ratioCell.FindStringSubmatch(m.Cell(column, row...))
	if match == nil {
		return missing
	}
	ratio, low, high := match[1], match[2], match[3]
	if low != "" && verdictOfInterval(low, high) == "undecided" {
		return "about as " + quantity
	}
	return ratio + " times as " + quantity
}

func cellsOf(line string) []string { return strings.Split(strings.Trim(line, "| \n"), " | ") }
