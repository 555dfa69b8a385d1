package holder

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"pen/internal/node/reach"
	"pen/vip"
)

// An Announcer makes the network send the traffic of the virtual addresses to this node. It
// guarantees that this stops when the lease in the last Desired ends. Its methods are safe for
// concurrent use, before, during and after Run.
//
// It may also be a Fence, a guard or a Watcher. The Announcer that ARP returns is all three.
type Announcer interface {
	// Run carries out the desired state until ctx ends, and then gives up the addresses.
	Run(ctx context.Context) error
	// SetDesired sets the desired state without waiting for it.
	SetDesired(vip.Desired)
	// SetAddresses replaces the list of addresses, without disturbing an address that is in both lists.
	// After an error nothing has changed.
	SetAddresses([]vip.Address) error
	// Announce tells the network again where the addresses are, if they are here.
	Announce()
	State() AnnouncerState
	// Changed returns a channel that is closed at the next change of State.
	Changed() <-chan struct{}
	Delays() Delays
}

// AnnouncerState is how far an Announcer has carried out the desired state.
type AnnouncerState struct {
	Held      bool      // this node accepts packets for every address that it can hold, at least one
	Since     time.Time // when Held last became true
	Answering bool      // this node may be attracting traffic
	Clear     bool      // nothing of the addresses is left here
	Connected bool      // this node has a link to the network of at least one address
	// Problems has an entry for each address that this node can not hold.
	Problems []vip.AddressProblem
}

// String describes the state for the log.
func (s AnnouncerState) String() string {
	is := func(yes bool, what string) string {
		if yes {
			return what
		}
		return "not " + what
	}
	parts := []string{
		is(s.Held, "held"),
		is(s.Answering, "answering"),
		is(s.Clear, "removed"),
		is(s.Connected, "connected"),
	}
	for _, p := range s.Problems {
		parts = append(parts, fmt.Sprintf("%v: %s", p.Addr, p.Why))
	}
	return strings.Join(parts, ", ")
}

// Delays says how fast the network follows an Announcer.
type Delays struct {
	// Transfer is the longest that the old holder accepts packets after it has stopped answering.
	// The new holder claims the addresses meanwhile.
	Transfer time.Duration
	// Announce is the time allowed for a new holder's announcements to take effect everywhere,
	// after it reports that it holds the addresses.
	Announce time.Duration
}

// A Fence enforces the lease in the kernel. See vip.VIP for the first four methods.
type Fence interface {
	SetFenceTimeout(time.Duration)
	RenewFence(context.Context)
	DropPorts([]vip.Port)
	Allowed() (packets, answers bool)
	// KernelState returns the safeguards in effect, and what has interfered with them.
	KernelState() vip.State
}

// A guard tells the other nodes when this process dies, see vip.VIP.GuardConns.
type guard interface {
	GuardConns(conns []*os.File, released func(term uint64) []byte)
}

// A Watcher observes the network of the addresses. Without one, a node has no evidence for
// fallback, and does not notice that it is cut off from the clients.
type Watcher interface {
	FallbackProbe() reach.Neighbours
	Neighbours() reach.Neighbours
	SeparateLink() bool
}

// optional returns a as a T if a implements T, and otherwise a T that does nothing.
func optional[T any](a Announcer) T {
	if t, ok := a.(T); ok {
		return t
	}
	return any(inert{}).(T)
}

// inert is the Announcer of a node without addresses, and stands in for the optional parts that an
// Announcer lacks.
type inert struct{}

var (
	_ Fence   = inert{}
	_ guard   = inert{}
	_ Watcher = inert{}
)

func (inert) Run(ctx context.Context) error    { <-ctx.Done(); return nil }
func (inert) SetDesired(vip.Desired)           {}
func (inert) SetAddresses([]vip.Address) error { return ErrNoAddresses }
func (inert) Announce()                        {}
func (inert) State() AnnouncerState            { return AnnouncerState{Clear: true} }
func (inert) Changed() <-chan struct{}         { return nil }
func (inert) Delays() Delays                   { return Delays{Transfer: time.Second} }

func (inert) SetFenceTimeout(time.Duration)    {}
func (inert) RenewFence(context.Context)       {}
func (inert) DropPorts([]vip.Port)             {}
func (inert) Allowed() (packets, answers bool) { return false, false }
func (inert) KernelState() vip.State           { return vip.State{} }

func (inert) GuardConns(conns []*os.File, _ func(uint64) []byte) {
	for _, c := range conns {
		_ = c.Close() // a duplicate on which nothing was written
	}
}

func (inert) FallbackProbe() reach.Neighbours { return inert{} }
func (inert) Neighbours() reach.Neighbours    { return inert{} }
func (inert) SeparateLink() bool              { return false }
func (inert) SetTasks(vip.ProbeTasks)         {}
func (inert) Result() vip.ProbeResult         { return vip.ProbeResult{} }
func (inert) HolderMissing() string           { return "" }
func (inert) HolderAnswers() bool             { return true }
