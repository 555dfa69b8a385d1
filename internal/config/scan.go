package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Bounds of what is read.
const (
	MaxLine    = 4095     // bytes of a line of a file, as in the original
	maxCommand = 4096     // bytes of a command, as much as the control port takes
	MaxFile    = 16 << 20 // bytes of all files that are read together
	MaxDepth   = 16       // files that include one another
	MaxFiles   = 256      // included files; one that is read twice counts twice
	MaxErrors  = 100      // errors of one kind that are reported

	// maxStatements bounds the parser's memory; a statement takes about 1.4 KiB.
	maxStatements = 200_000
)

const (
	minInt = math.MinInt32
	maxInt = math.MaxInt32
)

// field is a word of a line and where it stands.
type field struct {
	text   string
	column int
}

// fields splits at any of the blanks.
func fields(line, blanks string) []field {
	var all []field
	for i := 0; i < len(line); {
		if strings.IndexByte(blanks, line[i]) >= 0 {
			i++
			continue
		}
		end := i
		for end < len(line) && strings.IndexByte(blanks, line[end]) < 0 {
			end++
		}
		all = append(all, field{line[i:end], i + 1})
		i = end
	}
	return all
}

// fileWords splits a line of a file into words, up to a comment. There are no quotes.
func fileWords(line string) []field { return withoutComment(fields(line, " \t")) }

func withoutComment(words []field) []field {
	for i, w := range words {
		if w.text[0] == '#' {
			return words[:i]
		}
	}
	return words
}

// atoi behaves like C's: it parses leading digits and returns 0 for garbage. On overflow it clamps
// to 64 bits, then truncates to 32, as on current machines.
func atoi(s string) int {
	n, _ := leadingInt(s)
	return n
}

// leadingInt is atoi that also tells how many bytes it has used, 0 for none.
func leadingInt(s string) (n, used int) {
	i := 0
	for i < len(s) && strings.IndexByte(" \t\n\v\f\r", s[i]) >= 0 {
		i++
	}
	sign := i
	if i < len(s) && (s[i] == '-' || s[i] == '+') {
		i++
	}
	start := i
	for i < len(s) && isDigit(s[i]) {
		i++
	}
	if i == start {
		return 0, 0
	}
	wide, _ := strconv.ParseInt(s[sign:i], 10, 64) // clamps when it is out of range
	return int(int32(wide)), i
}

// isDigit reports whether c is a decimal digit.
func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// isNumber reports whether s is one or more decimal digits.
func isNumber(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// checkText returns an error if text can not be the argument of word in a file, where line length
// is limited, blanks separate and '#' starts a comment.
func checkText(word, text string) error {
	longest := MaxLine - len(word) - 1
	switch {
	case !printable(text):
		return fmt.Errorf("%q has spaces or control characters", text)
	case strings.HasPrefix(text, "#"):
		return fmt.Errorf("%q begins a comment in a file", text)
	case len(text) > longest:
		return fmt.Errorf("a name longer than %d bytes does not fit into a line of a file", longest)
	}
	return nil
}

// printable reports whether s has no spaces and no ASCII control characters, and so can be one word of
// a line.
func printable(s string) bool { return printableLine(s) && !strings.Contains(s, " ") }

// Words returns the words of a statement as they were written, and those of the comment after them.
func (s *Statement) Words() (words, comment []string) {
	all := fields(s.Text, " \t")
	for _, w := range all {
		words = append(words, w.text)
	}
	n := len(withoutComment(all))
	return words[:n:n], words[n:]
}

// HashSpelling returns advice on how to write a word that begins with # in the statement's value, or "" if
// that is no free text.
func (s *Statement) HashSpelling() string {
	if at := answerAt(s.ArgTexts(0)); s.Keyword.Name == "route" && at > 0 {
		return lookup(s.Args[at].Text, InFile).hashSpelling
	}
	return s.Keyword.hashSpelling
}
