package holder

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"pen/cluster"
	"pen/vip"
)

// Readiness is what this node's fitness to hold the addresses depends on, as
// far as only the node itself can see it.
type Readiness struct {
	Role      Role
	Behind    uint64 // commands that are committed and not applied here
	Listeners error  // why not all listeners are open
	DirectErr error  // why packets can not be sent on
	Address   vip.State
	Addresses int    // that there are
	Disk      error  // why nothing can be kept here
	Impaired  string // what this node does not reach, see reach.Monitor
}

// behindMax is how far a node may be behind: it catches up in the time of one
// round trip.
const behindMax = 1024

// notReadyReason tells why this node could hold nothing at all, whatever its interfaces are like;
// empty: it could.
func (r Readiness) notReadyReason() string {
	switch {
	case r.Role.Stopping:
		return "stopping"
	case r.Role.State == Leaving:
		return "ending its last term"
	case !r.Role.KnowsSettings():
		return "it does not know the settings yet"
	case r.Listeners != nil:
		return r.Listeners.Error()
	case r.DirectErr != nil:
		return r.DirectErr.Error()
	case r.Behind > behindMax:
		return "catching up"
	}
	return ""
}

// Capacity tells how many of the addresses a node could hold, and why not all. Its disk
// and what it reaches are looked at by the cluster.
func (r Readiness) Capacity() (c cluster.Capacity, why string) {
	if why := r.notReadyReason(); why != "" {
		return cluster.Capacity{}, why
	}
	var reasons []string
	for _, o := range r.Address.Problems {
		if !slices.Contains(reasons, o.Why) {
			reasons = append(reasons, o.Why)
		}
	}
	why = strings.Join(reasons, "; ")
	c.Addresses = max(r.Addresses-len(r.Address.Problems), 0)
	if c.All = why == ""; !c.All && c.Addresses > 0 {
		why = fmt.Sprintf("%d of %d addresses: %s", c.Addresses, r.Addresses, why)
	}
	return c, why
}

// Eligible reports whether a node could hold all addresses, and nothing speaks against it.
func (r Readiness) Eligible() bool {
	c, _ := r.Capacity()
	return c.All && r.Disk == nil && r.Impaired == ""
}

// MayTake reports whether a node may take addresses, drained or not, when it is its turn. outdone
// says that another should have them.
//
// Of two evils the smaller one: a node without a disk can agree on nothing new, and serves; one
// that can hold some addresses, or reaches some servers, serves those. One whose carrier has
// flapped may at once if nobody else is there at all. Where others are, and only have to wait as it
// has to, it waits: a switch that is ill would make the address go round with its ports.
func (r Readiness) MayTake(outdone, peers bool) bool {
	if !peers {
		r.Address.Problems = slices.DeleteFunc(slices.Clone(r.Address.Problems), func(o vip.AddressProblem) bool { return o.Flapping })
	}
	c, _ := r.Capacity()
	return !c.IsZero() && !outdone
}

// ErrNotOpen is why a node that has just started can hold nothing.
var ErrNotOpen = errors.New("the listeners are not open yet")
