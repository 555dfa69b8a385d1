package config

import (
	"slices"
	"strings"
)

// Only a statement that takes a list continues on the next line. In others, such as a header rule, a
// final backslash is an argument.

// takesList reports whether the words begin a statement that may span lines.
func takesList(words []field) bool {
	if len(words) > 2 && words[0].text == "service" {
		words = words[2:]
	}
	k := lookup(words[0].text, InFile)
	return k != nil && slices.ContainsFunc(k.Args, func(a Arg) bool { return a.list })
}

// join collects the lines of a continued statement. It returns "" until the last line, and then the
// whole statement, with the parser's position set back to the first line. Any other line is returned
// unchanged.
func (f *fileParser) join(line string, endOfFile bool) string {
	words := fileWords(line)
	continues := len(words) > 0 && words[len(words)-1].text == `\`
	if f.continued == nil && (!continues || !takesList(words)) {
		return line
	}
	switch isComment := len(words) == 0; {
	case strings.Trim(line, " \t") == "", endOfFile && (continues || isComment):
		f.fail(1, `nothing follows the final \`, "the rest of the list", "")
		f.continued = nil
	case isComment:
		f.continued = append(f.continued, "")
	case continues:
		f.continued = append(f.continued, line[:words[len(words)-1].column-1])
	default:
		f.pos.Line -= len(f.continued)
		line = strings.Join(f.continued, "") + line
		f.continued = nil
		return line
	}
	return ""
}

// wrapped formats a statement for a file. A list that exceeds MaxLine gets a continued line for each
// item.
func wrapped(statement string) string {
	if len(statement) <= MaxLine || !takesList(fields(statement, " ")) {
		return statement
	}
	return strings.ReplaceAll(statement, " ", " \\\n    ")
}
