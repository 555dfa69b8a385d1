package report

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

const width = 100

// word includes the blanks of a code span, so that a command stays on one line.
var word = regexp.MustCompile("(?:`[^`]*`|\\S)+")

// wrap breaks the lines of prose that are longer than 100 characters.
func wrap(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if !fits(line) && line[0] != '|' && line[0] != '#' {
			lines[i] = wrapLine(line)
		}
	}
	return strings.Join(lines, "\n")
}

func wrapLine(line string) string {
	indent := ""
	if strings.HasPrefix(line, "- ") {
		indent = "  "
	}
	var lines []string
	for _, w := range word.FindAllString(line, -1) {
		switch last := len(lines) - 1; {
		case last < 0:
			lines = append(lines, w)
		case fits(lines[last] + " " + w):
			lines[last] += " " + w
		default:
			lines = append(lines, indent+w)
		}
	}
	return strings.Join(lines, "\n")
}

func fits(line string) bool { return utf8.RuneCountInString(line) <= width }
