package config

import (
	"slices"
	"strings"

	"pen/state"
)

// classicServerKeys are the keys that `server` has in the classic pen.
var classicServerKeys = []string{"acl", "address", "port", "max", "hard", "blacklist", "weight", "prio"}

// IsClassic reports whether the classic pen accepts the statement.
func (s *Statement) IsClassic() bool {
	switch {
	case s.Omitted:
		return true
	case s.Service != state.DefaultService, s.Inherited, s.shortForm:
		return false
	case s.IsClassicArgument():
		return true
	case s.Keyword.NotOriginal:
		return false
	case len(s.Args) == 0:
		return true
	}
	if s.Keyword.Name == "server" {
		return s.isClassicServer()
	}
	namesList := len(s.Keyword.Args) > 0 && s.Keyword.Args[0].Type == TypeList && s.Args[0].IsName()
	return !namesList
}

// IsClassicArgument reports whether the statement stands for a short option or a positional argument. A long
// option counts like its line.
func (s *Statement) IsClassicArgument() bool {
	return s.Quiet && !strings.HasPrefix(s.Pos.File, "--")
}

func (s *Statement) isClassicServer() bool {
	for i := 1; i+1 < len(s.Args); i += 2 {
		key, value := s.Args[i].Text, s.Args[i+1]
		if !slices.Contains(classicServerKeys, key) || (key == "acl" && value.list().Name != "") {
			return false
		}
	}
	return !isName(s.Args[0].Text)
}

// IsClassicList reports whether the classic pen could have the list, whose rules then stay.
func IsClassicList(v *state.View, l state.List) bool { return l.Name == "" && len(v.Services) == 1 }
