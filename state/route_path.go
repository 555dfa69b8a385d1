package state

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// Path is the part of a route's pattern that follows the name. The zero value matches every path.
type Path struct {
	Kind           PathKind
	Prefix, Suffix string // before and after the wildcard; without one, Prefix is the whole path
	NoCase         bool   // ASCII letters match in either case
}

// PathKind says how a Path is compared.
type PathKind uint8

// The kinds of paths.
const (
	PathSegments PathKind = iota // "/api": this path and all below it, but not /apiary
	PathWildcard                 // "/api*", "/*.php": the wildcard matches zero or more bytes
	PathExact                    // "=/health"
)

// ParsePath parses the path that SplitPattern returns. ParsePattern validates it.
func ParsePath(text string) Path {
	if exact, ok := strings.CutPrefix(text, "="); ok {
		return Path{Kind: PathExact, Prefix: exact}
	}
	prefix, suffix, wild := strings.Cut(text, "*")
	if wild && text != "/*" {
		return Path{Kind: PathWildcard, Prefix: prefix, Suffix: suffix}
	}
	return Path{Prefix: strings.TrimSuffix(prefix, "/")}
}

// String returns what ParsePath reads.
func (p Path) String() string {
	switch p.Kind {
	case PathExact:
		return "=" + p.Prefix
	case PathWildcard:
		return p.Prefix + "*" + p.Suffix
	}
	return p.Prefix
}

// Matches reports whether p matches a request's path, which has no query.
func (p Path) Matches(path []byte) bool {
	n := len(p.Prefix)
	if p.Kind == PathExact {
		return len(path) == n && p.equal(path, p.Prefix)
	}
	if len(path) < n+len(p.Suffix) || !p.equal(path[:n], p.Prefix) {
		return false
	}
	if p.Kind == PathWildcard {
		return p.equal(path[len(path)-len(p.Suffix):], p.Suffix)
	}
	return n == 0 || len(path) == n || path[n] == '/'
}

// equal reports whether part equals text, ignoring case with NoCase. Unicode case folding is safe here:
// text is ASCII and part has as many bytes, so part cannot match with a multi-byte letter.
func (p Path) equal(part []byte, text string) bool {
	return string(part) == text || (p.NoCase && bytes.EqualFold(part, []byte(text)))
}

// Compare is negative if p has precedence over q for a request that both match. An exact path wins,
// then the longer prefix, then the longer suffix, then whole segments, then a path without NoCase.
func (p Path) Compare(q Path) int {
	byCase := 0
	if p.NoCase && !q.NoCase {
		byCase = 1
	} else if q.NoCase && !p.NoCase {
		byCase = -1
	}
	if p.Kind == PathExact || q.Kind == PathExact {
		return cmp.Or(cmp.Compare(q.Kind, p.Kind), byCase)
	}
	return cmp.Or(
		len(q.Prefix)-len(p.Prefix),
		len(q.Suffix)-len(p.Suffix),
		cmp.Compare(p.Kind, q.Kind),
		byCase,
	)
}

// Stripped returns what a route with Strip removes: the whole segments of the prefix. Removing part
// of a segment would turn /api../x into /../x.
func (p Path) Stripped() string {
	if p.Kind == PathWildcard {
		return p.Prefix[:strings.LastIndexByte(p.Prefix, '/')]
	}
	return strings.TrimSuffix(p.Prefix, "/")
}

// ParsePrefix returns the canonical form of a Route's Prefix, which has no final slash.
func ParsePrefix(text string) (string, error) {
	if !strings.HasPrefix(text, "/") || strings.Contains(text, "*") {
		return "", errors.New("a prefix begins with a slash, and has no *")
	}
	return strings.TrimSuffix(text, "/"), checkPatternPath(text)
}

func checkPatternPath(text string) error {
	switch wildcards := strings.Count(text, "*"); {
	case wildcards > 1:
		return errors.New("a path has at most one *")
	case wildcards > 0 && text[0] == '=':
		return errors.New("an exact path has no *")
	case strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`?#%\"`, r) }):
		return errors.New("a path has no query, and no characters that need a percent sign")
	case strings.Contains(text, "//"), strings.Contains(text+"/", "/./"), strings.Contains(text+"/", "/../"):
		return errors.New("a path has no //, /./ or /../")
	case len(strings.TrimSuffix(text, "/")) > maxPatternPath:
		return fmt.Errorf("a path has at most %d characters", maxPatternPath)
	}
	return nil
}
