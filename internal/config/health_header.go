package config

import (
	"fmt"
	"strings"

	"pen/state"
)

// A keyword that may stand on several lines is no option of the state. A new one follows this example:
//
//  1. In package state, a file like health_headers.go has its type, its operation, and how to apply, compare and
//     merge it. The field goes into Service, and the operation into ops.go, encode.go, apply.go, diff.go,
//     reload_merge.go, snapshot_restore.go and audit_log.go.
//  2. Here, it gets a file like this one and a row in the table. write_text.go, diff.go and Statement.Subject
//     must know it, and so must setting.isOn in package checks.
//  3. changesSettings in package proxy must compare it, or a change is published while the loops run.

var healthHeaderKeyword = Keyword{
	Name: "health_header", Kind: KindReplicated, Negatable: true, PerService: true, NotOriginal: true, Repeatable: true,
	Args:   []Arg{headerName, {Name: "VALUE", Type: TypeWords}},
	NoArgs: []Arg{headerName},
	Help:   "header that HTTP checks send",
	Side:   AtServers, Needs: []Need{NeedHealth, NeedHTTPCheck}, Prepares: true, hashSpelling: attachHash,
	check: func(s *Statement) *Error {
		if len(s.Args) == 0 {
			return nil
		}
		if err := s.healthHeader().Check(); err != nil {
			return &Error{Pos: s.ArgPos(0), What: "health_header: " + err.Error()}
		}
		return nil
	},
	public: func(words []string, _ bool) []string { return publicHeader(words) },
	ops:    healthHeaderOps,
	reply: func(s *Statement, v *state.View, _ *Local) string {
		if len(s.Args) > 0 {
			return ""
		}
		return line(strings.Join(healthHeaderLines(ServiceOrEmpty(v, s.Service)), "\n"))
	},
}

func healthHeaderOps(s *Statement, e *environment) ([]state.Op, error) {
	if len(s.Args) == 0 {
		return nil, nil
	}
	header := s.healthHeader()
	_, found := ServiceOrEmpty(e.view, s.Service).HealthHeaders.Find(header.Key())
	if s.No && s.Context == InControl && !found {
		return nil, notFoundError(fmt.Errorf("no health_header %s", header.Name))
	}
	return []state.Op{state.SetHealthHeader{Service: s.Service, Header: header}}, nil
}

// healthHeader returns the header of a `health_header` statement; for the `no` form it has no value.
func (s *Statement) healthHeader() state.HealthHeader {
	return state.HealthHeader{Name: s.Args[0].Text, Value: s.restOfLine(1)}
}

// healthHeaderSubject names the setting of one header.
func healthHeaderSubject(name string) string { return "health_header " + strings.ToLower(name) }

func healthHeaderLines(s *state.Service) (all []string) {
	for _, header := range s.HealthHeaders {
		all = append(all, header.String())
	}
	return all
}
