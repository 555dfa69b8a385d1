package holder

import (
	"sync"
	"time"
)

// Role is what a node is in its cluster. All that is told of it follows from here: to the log, the
// program of `notify`, the service manager, the metrics and the other nodes.
type Role struct {
	State
	Term     uint64    // in which it came to hold the addresses last
	Since    time.Time // when that was; zero: they are not here
	Stopping bool      // the process is about to end
}

// State is a node's part in holding the addresses.
type State uint8

// The states. A node begins with the first one.
const (
	Joining State = iota // it does not know the settings of the cluster
	Idle                 // it holds nothing, and has not looked yet what it could hold
	Standby              // it could hold the addresses
	Fault                // it could not
	Taking               // its term has begun, and the kernel does not have the addresses yet
	Holding              // they are here
	Leaving              // what its term has begun is being undone
)

// Event is what may change the role of a node.
type Event uint8

// The events.
const (
	SettingsKnown Event = iota
	Able                // a look at what this node could hold: all addresses
	Unable              // or not all
	TermBegan           // it is its turn, see Holder
	AddressesUp         // the kernel has the addresses
	TermEnding          // connections are about to be reset, or others to take the addresses
	TermEnded           // nothing of the term is left
	Stop                // the process is about to end
)

// transitions has for each event the states that it changes.
var transitions = map[Event]map[State]State{
	SettingsKnown: {Joining: Idle},
	Able:          {Idle: Standby, Fault: Standby},
	Unable:        {Idle: Fault, Standby: Fault},
	TermBegan:     {Idle: Taking, Standby: Taking, Fault: Taking},
	AddressesUp:   {Taking: Holding},
	TermEnding:    {Taking: Leaving, Holding: Leaving},
	TermEnded:     {Taking: Idle, Holding: Idle, Leaving: Idle},
	Stop:          {Fault: Standby},
}

// Next is the role after an event. Term and time count for the beginning of a term. That a node
// which ends can hold nothing is no fault.
func (r Role) Next(e Event, term uint64, at time.Time) Role {
	r.Stopping = r.Stopping || e == Stop
	if e == Unable && r.Stopping {
		e = Able
	}
	next, changes := transitions[e][r.State]
	if !changes {
		return r
	}
	r.State = next
	switch e {
	case TermBegan:
		r.Term, r.Since = term, at
	case TermEnding, TermEnded:
		r.Term = term
	}
	if next == Idle {
		r.Since = time.Time{}
	}
	return r
}

// KnowsSettings reports whether the node knows the settings of the cluster.
func (s State) KnowsSettings() bool { return s != Joining }

// Holds reports whether the addresses are this node's, or about to be.
func (s State) Holds() bool { return s == Taking || s == Holding }

// String is the word for the program of `notify`; empty: there is nothing to tell.
func (s State) String() string {
	switch s {
	case Taking, Holding:
		return "holder"
	case Standby:
		return "standby"
	case Fault:
		return "fault"
	}
	return ""
}

// RoleKeeper has the role of this node.
type RoleKeeper struct {
	// OnChange is told each transition, in their order. It must not wait, nor ask for the role.
	OnChange func(before, now Role)

	mu   sync.Mutex // guards role
	role Role
}

// Role is what the node is now.
func (k *RoleKeeper) Role() Role {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.role
}

// Handle takes note of an event.
func (k *RoleKeeper) Handle(e Event, term uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := k.role
	k.role = before.Next(e, term, time.Now()) // with the monotonic clock: the other may be set
	if k.role != before && k.OnChange != nil {
		k.OnChange(before, k.role)
	}
}
