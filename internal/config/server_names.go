package config

import (
	"fmt"
	"slices"

	"pen/state"
)

// serverNumber is a server of a service, by number or by name.
var serverNumber = Arg{Name: "N", Type: TypeSlot, Min: 0, Max: state.MaxServers - 1}

// noName takes a server's name away.
const noName = "-"

// reservedNames are the words that people type where a name may stand.
var reservedNames = []string{"abuse", "add", "all", "any", "default", "delete", "down", "drain", "emergency", "forever", "maint", "no", "none", "off", "on", "ready", "remove", "server", "up"}

// CheckServerName returns an error for an invalid server name. That includes words that have a
// meaning after `server`, except backup, which is a common name.
func CheckServerName(name string) error {
	if slices.Contains(reservedNames, name) || isServerKey(name) && name != "backup" || isServerAction(name) {
		return fmt.Errorf("%q is a reserved keyword", name)
	}
	return state.CheckServerName(name)
}

// strictSlot parses a server argument and reports whether it is valid. A name, which begins with a
// letter, gives state.None and is looked up later.
func strictSlot(a Arg, text string) (int, bool) {
	if isName(text) {
		return state.None, state.CheckServerName(text) == nil
	}
	n, ok := strictInt(text)
	return n, ok && n >= a.Min && n <= a.Max
}

// slot finds the server that a statement is about.
func (e *environment) slot(s *Statement) (int, error) {
	called := s.Args[0].Text
	if !isName(called) || s.spec != nil {
		return s.Args[0].Int, nil
	}
	if i := e.namedServer(s.Service, called); i != state.None {
		return i, nil
	}
	if s.context == InArgs { // read as the original reads it, which knows numbers
		return max(s.Args[0].Int, 0), nil
	}
	in := ""
	if s.Service != state.DefaultService {
		in = " in service " + s.Service
	}
	return 0, rejectedWith("there is ", fmt.Errorf("no server %s%s: its number is needed, or the name that `server N name %s` has given", called, in, called))
}

// Slot returns the slot that a query names; it may not exist.
func (s *Statement) Slot(service *state.Service) int {
	if called := s.Args[0].Text; isName(called) {
		return service.FindServer(called)
	}
	return s.Args[0].Int
}
