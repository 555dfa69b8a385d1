package holder

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"pen/cluster"
	"pen/vip"
)

// Readiness is the local state that determines whether this node is eligible to hold the addresses.
type Readiness struct {
	Role      Role
	Unmet     error                // of the first Condition that is not met
	Behind    uint64               // commands that are committed and not applied here
	Addresses int                  // how many a holder should have
	Problems  []vip.AddressProblem // one for each of them that this node can not hold
	Disk      error                // see cluster.Self.DiskFault
	Impaired  string               // see Impairments
	Overdue   bool                 // it is Leaving, and could take the addresses back from a failed successor
}

// maxApplyLag is how many commands an eligible node may be behind. It can catch up on that many in
// one round trip.
const maxApplyLag = 1024

// notReadyReason reports why this node could hold nothing at all, whatever its interfaces are like;
// empty: it could.
func (r Readiness) notReadyReason() string {
	switch {
	case r.Role.Stopping:
		return cluster.Stopping
	case r.Role.State == Leaving && !r.Overdue:
		return "ending its last term"
	case !r.Role.KnowsSettings():
		return cluster.NoSettings
	case r.Unmet != nil:
		return r.Unmet.Error()
	case r.Behind > maxApplyLag:
		return "catching up"
	}
	return ""
}

// Capacity returns how many of the addresses this node could hold, and why not all. It ignores Disk
// and Impaired, which package cluster accounts for.
func (r Readiness) Capacity() (c cluster.Capacity, why string) {
	if why := r.notReadyReason(); why != "" {
		return cluster.Capacity{}, why
	}
	var reasons []string
	for _, o := range r.Problems {
		if !slices.Contains(reasons, o.Why) {
			reasons = append(reasons, o.Why)
		}
	}
	why = strings.Join(reasons, "; ")
	c.Addresses = max(r.Addresses-len(r.Problems), 0)
	if c.All = why == ""; !c.All && c.Addresses > 0 {
		why = fmt.Sprintf("%d of %d addresses: %s", c.Addresses, r.Addresses, why)
	}
	return c, why
}

// Eligible reports whether this node could hold all addresses, has a working disk and is not
// impaired.
func (r Readiness) Eligible() bool { return r.IneligibleReason() == "" }

// IneligibleReason returns why this node is not eligible, or "" if it is. It orders disk,
// impairment and capacity as package cluster does in its report to the other nodes.
func (r Readiness) IneligibleReason() string {
	c, why := r.Capacity()
	switch {
	case r.Disk != nil:
		return r.Disk.Error()
	case r.Impaired != "" && !c.IsZero():
		return r.Impaired
	}
	return why
}

// MayAcquire reports whether this node, drained or not, may take addresses once it has the lease.
// outdone says that there is a better holder, peers that another possible holder is alive.
//
// Degraded service is better than none: a node with a failed disk serves although it can not
// commit, and one that can hold only some addresses, or reaches only some servers, serves those.
// After a carrier flap the hold-down is skipped only if there are no peers. If there are, even ones
// in hold-down themselves, the node waits: otherwise a faulty switch would make the address follow
// its flapping ports.
func (r Readiness) MayAcquire(outdone, peers bool) bool {
	if !peers {
		r.Problems = slices.DeleteFunc(slices.Clone(r.Problems), func(o vip.AddressProblem) bool { return o.Flapping })
	}
	c, _ := r.Capacity()
	return !c.IsZero() && !outdone
}

// Starting marks the error of a Condition that is not met because the node has just started. That
// is no fault.
func Starting(err error) error { return startingError{err} }

type startingError struct{ error }

// UnmetByFault returns Unmet, unless that is only because the node has just started.
func (r Readiness) UnmetByFault() error {
	if _, starting := errors.AsType[startingError](r.Unmet); starting {
		return nil
	}
	return r.Unmet
}

// ErrNotOpen is the Starting error of the data plane.
var ErrNotOpen = Starting(errors.New("the listeners are not open yet"))
