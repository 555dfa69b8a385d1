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
	Unmet     error                // the error of the first Condition that is not met
	Behind    uint64               // commands that are committed and not applied here
	Addresses int                  // how many addresses a holder should have
	Problems  []vip.AddressProblem // one for each address that this node can not hold
	Disk      error                // see cluster.Self.DiskFault
	Impaired  cluster.Impairment   // see Impairments
	Overdue   bool                 // this node is Leaving, and could take the addresses back from a failed successor
}

// maxApplyLag is how many commands an eligible node may be behind. One round trip is enough to catch up
// on this number.
const maxApplyLag = 1024

// notReady returns why this node could hold nothing at all, whatever its interfaces are like. The result's
// Text is empty if there is no such reason.
func (r Readiness) notReady() cluster.Fitness {
	switch {
	case r.Role.Stopping:
		return cluster.Unable(cluster.Stopping)
	case r.Role.State == Leaving && !r.Overdue:
		r.Role.State = Idle
		return cluster.Fitness{Text: "ending its last term", Underlying: r.notReady().Cause}
	case !r.Role.KnowsSettings():
		return cluster.Unable(cluster.NoSettings)
	case errors.Is(r.Unmet, cluster.ErrTrack):
		return cluster.Fitness{Cause: cluster.TrackFailed, Text: r.Unmet.Error()}
	case r.Unmet != nil:
		return cluster.Fitness{Text: r.Unmet.Error()}
	case r.Behind > maxApplyLag:
		return cluster.Fitness{Text: "catching up"}
	}
	return cluster.Fitness{}
}

// unimpaired is like Fitness, but ignores Disk and Impaired, which package cluster adds by itself.
func (r Readiness) unimpaired() cluster.Fitness {
	if f := r.notReady(); f.Text != "" {
		return f
	}
	var reasons []string
	for _, o := range r.Problems {
		if !slices.Contains(reasons, o.Why) {
			reasons = append(reasons, o.Why)
		}
	}
	c, why := cluster.Capacity{Addresses: max(r.Addresses-len(r.Problems), 0)}, strings.Join(reasons, "; ")
	c.All = why == ""
	if !c.All && c.Addresses > 0 {
		why = fmt.Sprintf("%d of %d addresses: %s", c.Addresses, r.Addresses, why)
	}
	return cluster.Fitness{Capacity: c, Text: why}
}

// Fitness returns how well this node could serve as the holder.
func (r Readiness) Fitness() cluster.Fitness { return r.unimpaired().With(r.Impaired, r.Disk) }

// Eligible reports whether this node could hold all addresses, and has no fault.
func (r Readiness) Eligible() bool { return r.Fitness().IsEligible() }

// MayAcquire reports whether this node, drained or not, may take addresses once it has the lease.
// outdone says that there is a better holder, peers is cluster.Claim.Contested.
//
// Degraded service is better than none: a node with a failed disk serves although it can not
// commit, and one that can hold only some addresses, or reaches only some servers, serves those.
// After a carrier flap the hold-down is skipped only by the last holder, or if there are no peers.
// Any other node waits, even beside peers in hold-down: otherwise a faulty switch would make the
// address follow its flapping ports.
func (r Readiness) MayAcquire(outdone, peers bool) bool {
	if !peers {
		r = r.withoutHoldDown()
	}
	return !r.Fitness().Capacity.IsZero() && !outdone
}

func (r Readiness) withoutHoldDown() Readiness {
	r.Problems = slices.DeleteFunc(slices.Clone(r.Problems), func(o vip.AddressProblem) bool { return o.Flapping })
	return r
}

// Starting marks the error of a Condition that is not met because the node has just started. That
// is no fault.
func Starting(err error) error { return startingError{err} }

type startingError struct{ error }

func (e startingError) Unwrap() error { return e.error }

// UnmetByFault returns Unmet, unless that is only because the node has just started.
func (r Readiness) UnmetByFault() error {
	if _, starting := errors.AsType[startingError](r.Unmet); starting {
		return nil
	}
	return r.Unmet
}

// ErrNotOpen is the Starting error of a node whose data plane has not opened its listeners yet.
var ErrNotOpen = Starting(errors.New("the listeners are not open yet"))
