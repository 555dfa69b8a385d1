package config

import (
	"errors"
	"slices"
	"strings"

	"pen/state"
)

var errClauseForm = errors.New("after if or unless, write method METHOD ..., client LIST, header NAME [TEXT] or header NAME in FILE")

// BeginsClause reports whether a word is `if` or `unless`.
func BeginsClause(word string) bool { return word == "if" || word == "unless" }

// hasClause reports whether s is a `path` or `auth` line with a condition. Such a line does not replace the
// keyword's other lines.
func (s *Statement) hasClause() bool {
	if !s.IsRestriction() {
		return false
	}
	r, _ := s.restriction() // the parser has checked it
	return !r.When.IsZero()
}

// parseClause parses the words of a `path` or `auth` line from `if` or `unless` on. The file of the result is
// as it was written.
func parseClause(words []string) (c state.Clause, _ error) {
	if len(words) < 3 {
		return c, errClauseForm
	}
	c.Unless = words[0] == "unless"
	switch subject, values := words[1], words[2:]; {
	case hasSecondCondition(values[1:]):
		return c, errors.New("a line has one condition, without and or or: write a line for each, and all of them apply")
	case subject == "method":
		c.Methods = strings.Join(values, " ")
	case subject == "client" && len(values) == 1:
		c.Client = values[0]
		if strings.ContainsAny(c.Client, "/:") || isNumber(strings.ReplaceAll(c.Client, ".", "")) != isNumber(c.Client) {
			return c, errors.New("client takes an access list, not an address: write `acl office permit ADDRESS`, and then client office")
		}
	case subject == "header" && len(values) == 3 && values[1] == "in":
		c.Header = values[0]
		c.File = values[2]
	case subject == "header":
		c.Header = values[0]
		c.Text = strings.Join(values[1:], " ")
	default:
		return c, errClauseForm
	}
	return c, nil
}

// hasSecondCondition reports whether the further values of a condition look like another condition, or like
// alternatives. A header's text would swallow such words, and match nobody.
func hasSecondCondition(values []string) bool {
	return slices.ContainsFunc(values, func(word string) bool {
		return BeginsClause(word) || slices.Contains([]string{"and", "or", "AND", "OR", "&&", "||"}, word)
	})
}
