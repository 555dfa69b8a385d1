// Package textfmt prepares text for messages: it shortens and wraps text, makes it safe for a terminal,
// and writes lists as in prose. Quoting is left to each output format.
package textfmt

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Truncate returns at most limit bytes from the start of s. It does not split a character.
func Truncate(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for end := limit; end >= 0 && end > limit-utf8.UTFMax; end-- {
		if utf8.RuneStart(s[end]) {
			return s[:end]
		}
	}
	return s[:limit] // not UTF-8
}

// Printable replaces each unprintable character with a blank, and each byte that is not UTF-8 with
// U+FFFD. It is for text that may quote a peer.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, s)
}

// EscapeControls escapes unprintable characters, and bytes that are not UTF-8, in Go syntax, so that a
// terminal does not interpret them. It keeps newlines and tabs.
func EscapeControls(s string) string {
	var b strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		char := s[:size]
		invalid := r == utf8.RuneError && size == 1
		if invalid || (r != '\n' && r != '\t' && !unicode.IsPrint(r)) {
			char = strings.Trim(strconv.Quote(char), `"`)
		}
		b.WriteString(char)
		s = s[size:]
	}
	return b.String()
}

// Wrap breaks the lines that have more than width characters, at a blank if there is one, and ends each
// line with a newline. The continuations begin with indent. If width is at most twice the length of
// indent, as for an unknown width of 0, Wrap returns text unchanged.
func Wrap(text string, width int, indent string) string {
	if width <= 2*len(indent) {
		return text
	}
	var b strings.Builder
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		for utf8.RuneCountInString(line) > width {
			runes := []rune(line)
			first := string(runes[:width])
			if blank := strings.LastIndex(first+string(runes[width]), " "); blank > len(indent) {
				first = first[:blank]
			}
			b.WriteString(first + "\n")
			line = indent + strings.TrimLeft(string(runes)[len(first):], " ")
		}
		b.WriteString(line + "\n")
	}
	return b.String()
}

// And joins words as "a, b and c".
func And(words []string) string { return join(words, " and ") }

// Or joins words as "a, b or c".
func Or(words []string) string { return join(words, " or ") }

func join(words []string, conjunction string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + conjunction + words[last]
}
