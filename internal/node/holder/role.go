package holder

import (
	"sync"
	"time"
)

// Role is a node's role in its cluster. It is the single source for the log, the `notify` program,
// the service manager, the metrics and the other nodes.
type Role struct {
	State
	Term     uint64    // the term in which the node last held the addresses
	Since    time.Time // when the node's current term began; zero: there is none
	Stopping bool      // the process is about to end
	Reason   string    // why the node has entered Fault; empty in any other state

	// Fallback says that the node's right to the addresses is a grant, not a lease. That is no State: a
	// grant may begin before Acquiring, end before Leaving, and alternate with a lease in between.
	Fallback bool
}

// State is a node's part in holding the addresses.
type State uint8

// The states. A node starts in Joining.
const (
	Joining    State = iota // the node does not know the settings of the cluster
	Idle                    // the node holds nothing, and has not checked its eligibility yet
	Standby                 // the node could hold the addresses
	Fault                   // the node could not hold all addresses, or has a fault
	Acquiring               // the node's term has begun, and the kernel does not have the addresses yet
	Holding                 // the kernel has the addresses
	Leaving                 // the node is releasing the addresses and connections
	Announcing              // the node attracts traffic for anycast addresses, which have no terms
)

// Event is what may change the role of a node.
type Event uint8

// The events.
const (
	SettingsKnown    Event = iota
	BecameEligible         // a check found that this node could hold all addresses
	BecameIneligible       // a check found that this node could not, or has a fault
	TermBegan              // this node has the lease and takes the addresses, see Holder
	AddressesUp            // the kernel has the addresses
	TermEnding             // connections are about to be reset, or the addresses transferred
	TermEnded              // nothing of the term is left
	Stop                   // the process is about to end
	GrantBegan             // this node may hold the addresses without a quorum, see Fallback
	GrantEnded             // this node has a lease again, or no right to the addresses
	RoutesUp               // the anycast addresses are announced
)

// transitions gives the next state, by event and current state. Without an entry, the state stays.
var transitions = map[Event]map[State]State{
	SettingsKnown:    {Joining: Idle},
	BecameEligible:   {Idle: Standby, Fault: Standby, Announcing: Standby},
	BecameIneligible: {Idle: Fault, Standby: Fault, Announcing: Fault},
	TermBegan:        {Idle: Acquiring, Standby: Acquiring, Fault: Acquiring},
	AddressesUp:      {Acquiring: Holding},
	TermEnding:       {Acquiring: Leaving, Holding: Leaving},
	TermEnded:        {Acquiring: Idle, Holding: Idle, Leaving: Idle},
	Stop:             {Fault: Standby, Announcing: Standby},
	RoutesUp:         {Idle: Announcing, Standby: Announcing, Fault: Announcing},
}

// Next returns the role after an event. term is recorded for the events of a term, at only for
// TermBegan. A stopping node that can hold nothing is not in Fault.
func (r Role) Next(e Event, term uint64, at time.Time) Role {
	switch {
	case e == GrantBegan, e == GrantEnded:
		r.Fallback = e == GrantBegan
	case e == Stop:
		r.Stopping = true
	case (e == BecameIneligible || e == RoutesUp) && r.Stopping:
		e = BecameEligible
	}
	next, changes := transitions[e][r.State]
	if !changes {
		return r
	}
	r.State = next
	r.Reason = ""
	switch e {
	case TermBegan:
		r.Term = term
		r.Since = at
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
func (s State) Holds() bool { return s == Acquiring || s == Holding }

// InTerm reports whether a term has begun and not ended.
func (s State) InTerm() bool { return s.Holds() || s == Leaving }

// String returns the state's name for the `notify` program; empty: the state is not notified.
func (s State) String() string {
	switch s {
	case Acquiring, Holding, Announcing:
		return "holder"
	case Standby:
		return "standby"
	case Fault:
		return "fault"
	}
	return ""
}

// RoleKeeper holds this node's current role, and is safe for concurrent use.
type RoleKeeper struct {
	// OnChange is called for each transition, in order. It must not block, and must call neither Role
	// nor the Fallback, whose lock may be held.
	OnChange func(before, now Role)

	mu   sync.Mutex // guards role
	role Role
}

// Role returns the current role.
func (k *RoleKeeper) Role() Role {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.role
}

// Handle applies an event to the role.
func (k *RoleKeeper) Handle(e Event, term uint64) { k.handle(e, term, "") }

// Ineligible applies the event BecameIneligible, and records the reason if the node enters Fault.
func (k *RoleKeeper) Ineligible(reason string) { k.handle(BecameIneligible, 0, reason) }

func (k *RoleKeeper) handle(e Event, term uint64, reason string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := k.role
	k.role = before.Next(e, term, time.Now()) // keep the monotonic reading: the wall clock may be stepped
	if k.role.State == Fault && before.State != Fault {
		k.role.Reason = reason
	}
	if k.role != before && k.OnChange != nil {
		k.OnChange(before, k.role)
	}
}
