package state

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// ParseRestrictedPath parses the path of a `path` line, and returns it as Restriction.Path has it: in
// UTF-8, and with percent signs only for blanks.
func ParseRestrictedPath(text string) (string, error) {
	path, err := normalizeRestrictedPath(text)
	if err != nil {
		return "", fmt.Errorf("%.80q: %w", text, err)
	}
	// Normalizing has removed any final slash, so the path has a new end, which must be valid too.
	if _, err := unescapeRestrictedPath(cmp.Or(path, "/")); err != nil {
		return "", fmt.Errorf("%.80q: %w", text, err)
	}
	return path, nil
}

// normalizeRestrictedPath validates a path as it is written, and returns its canonical form. The paths
// after `except` are stored as written, so for them only the validation matters.
func normalizeRestrictedPath(text string) (string, error) {
	switch {
	case strings.HasPrefix(text, "="):
		return "", errors.New("a restriction also covers all below its path, since servers run /a.php for /a.php/b: leave out the =")
	case !strings.HasPrefix(text, "/"):
		return "", errors.New("the path does not begin with /")
	}
	plain, err := unescapeRestrictedPath(text)
	if err != nil {
		return "", err
	}
	var word strings.Builder
	for _, r := range plain {
		if unicode.IsSpace(r) {
			word.WriteString(url.PathEscape(string(r)))
		} else {
			word.WriteRune(r)
		}
	}
	return ParsePath(word.String()).String(), nil
}

// unescapeRestrictedPath decodes the percent escapes of a path. It refuses paths that servers cut,
// split or decode in different ways.
func unescapeRestrictedPath(text string) (string, error) {
	plain, err := url.PathUnescape(text)
	if err != nil || !utf8.ValidString(plain) {
		return "", errors.New("a path is in UTF-8, with escapes such as %20 or %C3%A9")
	}
	shape := strings.Map(asciiShape, plain)
	switch {
	case strings.Contains(shape, ";"):
		return "", errors.New("a path has no ;parameters")
	case looksLikeAnExpression(shape):
		return "", errors.New("a path is no list or regular expression, and covers all below it and any extension: " +
			"name each path by itself, and write * for a character such as | that is part of a name")
	case strings.ContainsAny(shape, `?#%\"`), strings.ContainsFunc(plain, unicode.IsControl):
		return "", errors.New(`a path has no query, and no #, %, \, " or control character in a name: write * for that`)
	case strings.Count(shape, "/") != strings.Count(text, "/"), strings.Count(shape, "*") != strings.Count(text, "*"):
		return "", errors.New("a path has no other spelling of / or *")
	case strings.Contains(shape, "/ "), strings.Contains(shape, "* "), strings.Contains(shape+"/", " /"):
		return "", errors.New("a path has no blank after * or at either end of a name, where servers drop it: leave it out")
	}
	return plain, checkPatternPath(strings.ReplaceAll(shape, " ", "x"))
}

// looksLikeAnExpression reports whether a path looks like a regular expression or a list, as other
// programs accept. pen would take such a path literally, and the restriction would protect nothing.
func looksLikeAnExpression(path string) bool {
	name, anyExtension := strings.CutSuffix(path, ".*")
	return (anyExtension && !strings.HasSuffix(name, "/")) ||
		strings.ContainsAny(path, "|{") ||
		strings.HasSuffix(path, "$") ||
		slices.ContainsFunc([]string{",/", ".+", "]+", "(/", "[0-9"}, func(s string) bool {
			return strings.Contains(path+"/", s)
		})
}

// asciiShape maps r to an ASCII character for the syntax checks of a path: white space to a blank, a
// full-width form to its plain form, and any other non-ASCII character to x.
func asciiShape(r rune) rune {
	switch {
	case unicode.IsSpace(r):
		return ' '
	case '\uff01' <= r && r <= '\uff5e': // the full-width forms of ASCII characters
		return r - ('\uff01' - '!')
	case r > unicode.MaxASCII:
		return 'x'
	}
	return r
}
