package state

import (
	"fmt"
	"slices"
)

// ServerState is the operator's choice of which clients a server gets.
type ServerState uint8

// The states.
const (
	Ready ServerState = iota // all clients
	Drain                    // only clients that it has already
	Leave                    // none: its clients get another server
	Maint                    // none, and no health checks
)

// ServerStates are their names, in the order of the numbers.
var ServerStates = []string{"ready", "drain", "leave", "maint"}

func (s ServerState) String() string {
	if int(s) < len(ServerStates) {
		return ServerStates[s]
	}
	return fmt.Sprintf("state %d", uint8(s))
}

// ParseServerState finds a state by its name.
func ParseServerState(name string) (ServerState, bool) {
	i := slices.Index(ServerStates, name)
	return ServerState(max(i, 0)), i >= 0
}
