package config

import (
	"fmt"
	"iter"
	"strings"

	"pen/internal/base/textfmt"
	"pen/state"
)

var machineKeyword = Keyword{
	Name: "machine", Kind: KindReplicated, Contexts: InControl, NotOriginal: true,
	Args: []Arg{
		{Name: "NAME|HOST", Type: TypeText, public: true},
		{Name: "state", Type: TypeEnum, Among: []string{"state"}, Optional: true, filler: true},
		{Name: "STATE", Type: TypeEnum, Among: state.ServerStates, Optional: true},
	},
	Help: "show the servers with that name or host in all services, or set their state",
	check: func(s *Statement) *Error {
		switch {
		case strings.HasPrefix(s.Text, "service "):
			return &Error{Pos: s.Pos, What: "machine covers all services; for one, use: service " + s.Service + " server NAME"}
		case len(s.Args) == 2:
			return &Error{Pos: s.ArgPos(1), What: "state without a value", Want: textfmt.Or(state.ServerStates)}
		}
		return nil
	},
	ops: machineOps,
}

// MachineServers yields the service and the slot of each server that a `machine` command is about.
func (s *Statement) MachineServers(v *state.View) iter.Seq2[*state.Service, int] {
	name := s.Args[0].Text
	ip, isAddress := ClientAddress(name)
	return func(yield func(*state.Service, int) bool) {
		for _, service := range v.Services {
			for _, slot := range service.Slots() {
				server := &service.Servers[slot]
				if (server.Name == name || strings.EqualFold(server.Host, name) || (isAddress && server.IP == ip)) && !yield(service, slot) {
					return
				}
			}
		}
	}
}

func machineOps(s *Statement, e *environment) (ops []state.Op, _ error) {
	for service, slot := range s.MachineServers(e.view) {
		if len(s.Args) == 1 {
			return nil, nil
		}
		op := state.SetServer{Service: service.Name, Index: slot, Fields: state.FieldState}
		op.Server.State, _ = state.ParseServerState(s.Args[2].Text)
		if op.Server.State == state.Ready {
			op.Fields |= e.takeOut(&op.Server, 0)
		}
		ops = append(ops, op)
	}
	if len(ops) == 0 {
		return nil, rejectedWith("", fmt.Errorf("no server has the name or host %q; `servers` lists them", s.Args[0].Text))
	}
	return ops, nil
}
