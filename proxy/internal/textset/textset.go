// Package textset reports whether a header's value contains one of many texts, whatever the case of its
// ASCII letters. A search takes time in proportion to the value's length, and allocates nothing.
package textset

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"pen/internal/base/plaintext"
)

// Bounds of a file.
const (
	maxTexts      = 10_000
	maxTextBytes  = 512
	maxTotalBytes = 256 << 10
)

// Set is some texts. It is immutable. The zero value has none.
type Set struct {
	automaton *automaton // nil without texts
	texts     []string   // in lower case, sorted, and without duplicates
}

// Of returns the set of one text, of up to 512 bytes. The empty text occurs in every value.
func Of(text string) *Set { return build([]string{text}) }

// Parse reads a file with a text on each line. It skips blank lines and those that begin with #, and
// removes the blanks around a text and a comment after it. No error quotes the file.
func Parse(contents []byte) (*Set, error) {
	sum := sha256.Sum256(contents)
	if s := inUse.get(sum); s != nil {
		return s, nil
	}
	s, err := parse(contents)
	if err == nil {
		inUse.put(sum, s)
	}
	return s, err
}

func parse(contents []byte) (*Set, error) {
	var texts []string
	total := 0
	for number, line := range plaintext.Entries(contents) {
		text := unquoted(withoutComment(line))
		texts = append(texts, text)
		total += len(text)
		switch {
		case len(text) > maxTextBytes:
			return nil, fmt.Errorf("line %d: a text has at most %d bytes: put each on a line of its own", number, maxTextBytes)
		case strings.ContainsFunc(text, isControl):
			return nil, fmt.Errorf("line %d: a text has no control characters: save the file as plain text", number)
		case len(texts) > maxTexts, total > maxTotalBytes:
			return nil, fmt.Errorf("line %d: a file has at most %d texts, of %d KiB together: shorten it", number, maxTexts, maxTotalBytes>>10)
		}
	}
	return build(texts), nil
}

func isControl(r rune) bool { return r != '\t' && unicode.IsControl(r) }

// unquoted removes the quotes around a text, and the backslash before each blank. Published lists have
// them for nginx. Quotes around nothing but blanks stay, since that text would match nearly everybody.
func unquoted(text string) string {
	if isQuoted(text) {
		text = text[1 : len(text)-1]
	}
	return strings.ReplaceAll(text, `\ `, " ")
}

func isQuoted(text string) bool {
	last := len(text) - 1
	hasQuotes := last > 0 && text[0] == text[last] && (text[0] == '"' || text[0] == '\'')
	return hasQuotes && strings.TrimSpace(text[1:last]) != ""
}

// withoutComment cuts a line at the first word that begins with #, as in a configuration file.
func withoutComment(line string) string {
	line, _, _ = strings.Cut(line, " #")
	line, _, _ = strings.Cut(line, "\t#")
	return strings.TrimSpace(line)
}

func build(texts []string) *Set {
	s := &Set{}
	for _, text := range texts {
		folded := []byte(text)
		for i, c := range folded {
			folded[i] = lower(c)
		}
		s.texts = append(s.texts, string(folded))
	}
	slices.Sort(s.texts)
	s.texts = slices.Compact(s.texts)
	if len(s.texts) > 0 {
		s.automaton = newAutomaton(s.texts)
	}
	return s
}

// Texts returns the texts in lower case, sorted. The caller must not change the result.
func (s *Set) Texts() []string { return s.texts }

// OccursIn reports whether value contains one of the texts.
func (s *Set) OccursIn(value []byte) bool {
	return s.automaton != nil && s.automaton.occursIn(value)
}
