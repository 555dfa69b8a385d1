package config

import (
	"fmt"
	"strconv"

	"pen/state"
)

// connectionsKeyword is the control command `connections`, which lists or closes connections.
var connectionsKeyword = Keyword{
	Name: "connections", Kind: KindRead, PerService: true, Contexts: InControl, NotOriginal: true,
	Args: []Arg{
		{Name: "close", Type: TypeText, Optional: true},
		{Name: "client|server", Type: TypeText, Optional: true},
		{Name: "ADDRESS|N", Type: TypeText, Optional: true},
	},
	Help: "list client connections, or end them with close",
	check: func(s *Statement) *Error {
		c := s.Connections()
		switch {
		case c.Close && c.Of == "":
			return &Error{Pos: s.ArgPos(0), What: "connections close without a client or server", Want: "client ADDRESS or server N"}
		case (c.Of == "" && len(s.Args) > 0) || (c.Of != "" && c.Of != "client" && c.Of != "server"):
			return &Error{Pos: s.ArgPos(0), What: fmt.Sprintf("%q for connections", s.Args[0].Text), Want: "client ADDRESS or server N, and close before it to end them"}
		case c.Of != "" && c.Which == "":
			return &Error{
				Pos:  s.ArgPos(len(s.Args) - 1),
				What: "connections " + c.Of + " without a name",
				Want: map[string]string{"client": "its address", "server": "its number or name"}[c.Of],
			}
		case !c.Close && len(s.Args) > 2:
			return &Error{Pos: s.ArgPos(2), What: fmt.Sprintf("unexpected argument %q for connections", s.Args[2].Text), Want: "the end of the line"}
		}
		if _, ok := ClientAddress(c.Which); c.Of == "client" && !ok {
			return &Error{Pos: s.ArgPos(len(s.Args) - 1), What: fmt.Sprintf("client %q", c.Which), Want: "the address of a client"}
		}
		return nil
	},
}

// Connections is the filter and action of a `connections` command.
type Connections struct {
	Close bool
	Of    string // client or server; empty: all connections
	Which string // address, number or name
}

// Connections reads the arguments of connectionsKeyword.
func (s *Statement) Connections() (c Connections) {
	args := s.ArgTexts(0)
	if len(args) > 0 && args[0] == "close" {
		c.Close, args = true, args[1:]
	}
	if len(args) > 0 {
		c.Of = args[0]
	}
	if len(args) > 1 {
		c.Which = args[1]
	}
	return c
}

// Server returns the slot of the selected server, or -1.
func (c Connections) Server(s *state.Service) int {
	if isName(c.Which) {
		return s.FindServer(c.Which)
	}
	n, err := strconv.Atoi(c.Which)
	if err != nil {
		return -1
	}
	return s.Numbers.Slot(n)
}
