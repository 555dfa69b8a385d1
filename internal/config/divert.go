package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"pen/state"
)

var divertSubject = Arg{Name: "method|header", Type: TypeEnum, Among: []string{"method", "header"}}

// divertKeyword sends some of the requests for a service's own servers to other services.
var divertKeyword = Keyword{
	Name: "divert", Kind: KindReplicated, Negatable: true, PerService: true, NotOriginal: true, Repeatable: true,
	Args:   []Arg{divertSubject, {Name: "... SERVICE", Type: TypeWords}},
	NoArgs: []Arg{divertSubject, {Name: "...", Type: TypeWords}},
	Help:   "send requests with a method or header to another service",
	Side:   AtClients, Guards: true, Needs: []Need{NeedOwnServers}, notInDefaults: true,
	check: func(s *Statement) *Error {
		if len(s.Args) == 0 {
			return nil
		}
		if _, err := s.divert(); err != nil {
			return &Error{Pos: s.ArgPos(1), What: s.what() + ": " + err.Error()}
		}
		return nil
	},
	public: publicDivert,
	ops:    divertOps,
	reply: func(s *Statement, v *state.View, _ *Local) string {
		if len(s.Args) > 0 {
			return ""
		}
		return line(strings.Join(divertLines(ServiceOrEmpty(v, s.Service)), "\n"))
	},
}

// publicDivert shows a `divert` line without the text of its condition.
func publicDivert(words []string, isNegated bool) []string {
	if isNegated || len(words) < 3 {
		return publicCondition(words)
	}
	target := len(words) - 1
	return slices.Concat(publicCondition(words[:target]), words[target:])
}

func divertOps(s *Statement, e *environment) ([]state.Op, error) {
	if len(s.Args) == 0 {
		return nil, nil
	}
	d, _ := s.divert() // the parser has checked it
	if s.No && s.Context == InControl && ServiceOrEmpty(e.view, s.Service).Diverts.Index(d.Condition) < 0 {
		return nil, notFoundError(fmt.Errorf("no line \"divert %v\": name the condition without its service", d.Condition))
	}
	return []state.Op{state.SetDivert{Service: s.Service, Rule: d}}, nil
}

// divert parses a `divert` statement that has arguments. The result of a `no` form has no target.
func (s *Statement) divert() (d state.Divert, _ error) {
	words := s.ArgTexts(1)
	if !s.No {
		d.To = words[len(words)-1]
		words = words[:len(words)-1]
	}
	switch {
	case len(words) == 0:
		return d, errors.New("write method METHOD ... SERVICE, or header NAME [TEXT] SERVICE")
	case s.Args[0].Text == "method":
		d.Methods = strings.Join(words, " ")
	default:
		d.Header = words[0]
		d.Text = strings.Join(words[1:], " ")
	}
	return d, d.Check()
}

func divertLines(s *state.Service) (all []string) {
	for _, d := range s.Diverts {
		all = append(all, d.String())
	}
	return all
}
