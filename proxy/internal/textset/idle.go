package textset

import (
	"slices"
	"strings"
	"unicode"
)

// robotsFields begin the lines of a robots.txt.
var robotsFields = []string{"user-agent", "disallow", "allow", "crawl-delay", "sitemap"}

// WhyIdle returns the text of a line of a file, and why no client will send it, with the remedy. why is empty
// for a sound line. It does not quote the line.
func WhyIdle(line string) (text, why string) {
	line = withoutComment(line)
	text = unquoted(line)
	field, _, hasField := strings.Cut(strings.ToLower(text), ":")
	switch {
	case strings.ContainsFunc(text, isInvisible):
		return text, "the text has a no-break space or an invisible character: type it again"
	case isQuoted(line): // it is meant as written
	case strings.Trim(text, curlyQuotes) != text:
		return text, "the text has curly quotes: remove them"
	case hasField && slices.Contains(robotsFields, strings.TrimSpace(field)):
		return text, "this is a line of a robots.txt: write only the crawler's name, or put the text in quotes"
	}
	return text, ""
}

// curlyQuotes are those that a word processor puts in place of straight ones.
const curlyQuotes = "‘’‚“”„«»"

// isInvisible leaves out the joiners, which some scripts and emoji need.
func isInvisible(r rune) bool {
	isFormat := unicode.Is(unicode.Cf, r) && !unicode.Is(unicode.Join_Control, r)
	return r > unicode.MaxASCII && (unicode.IsSpace(r) || isFormat)
}
