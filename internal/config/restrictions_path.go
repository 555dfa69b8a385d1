package config

import (
	"fmt"
	"regexp"
	"strings"

	"pen/state"
)

// The path of a restriction is literal, apart from one *. A pattern of another program would protect
// nothing, so it is refused. Whoever means the character writes its escape. The state keeps no escapes, so
// only the written line can be judged, and a line is printed with them.

// foreignPattern finds what other programs read as any text, or as one segment: /.* or (.*), and /:id, /<id>,
// /[id] or /(id). The group that takes part in a match is the character to escape.
var foreignPattern = regexp.MustCompile(`/(\.)\*(?:/|$)|(\()\.\*|/([:<[(])`)

// foreignPatternAt returns the index of the first character in the path of r that needs an escape, or -1.
// path is any spelling of r.Path.
func foreignPatternAt(r state.Restriction, path string) int {
	if r.Path == "/.*" && r.Kind == state.RestrictDeny { // the usual way to close files such as /.git
		return -1
	}
	found := foreignPattern.FindStringSubmatchIndex(path)
	if found == nil {
		return -1
	}
	return max(found[2], found[4], found[6])
}

func escapeAt(path string, i int) string {
	return fmt.Sprintf("%s%%%02X%s", path[:i], path[i], path[i+1:])
}

// EscapedPath returns how a `path` statement should spell its path. isNeeded is false if the statement has
// nothing that looks like a pattern.
func (s *Statement) EscapedPath() (path string, isNeeded bool) {
	r := s.NamedRestriction()
	return escapedPath(r), foreignPatternAt(r, s.Args[0].Text) >= 0
}

// escapedPath returns the path of r as a new line must spell it.
func escapedPath(r state.Restriction) string {
	path := r.Path
	for i := foreignPatternAt(r, path); i >= 0; i = foreignPatternAt(r, path) {
		path = escapeAt(path, i)
	}
	return path
}

// restrictionLine returns r as a line that is accepted as new text.
func restrictionLine(r state.Restriction) string {
	return strings.Replace(r.String(), r.Path, escapedPath(r), 1)
}
