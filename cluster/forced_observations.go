package cluster

import (
	"slices"

	"pen/state"
)

// A node in fallback keeps following the names of servers, renewing certificates and rotating the key
// of session tickets. These wait for the quorum among the forced changes. Fallback may last for weeks,
// so they are merged: between two changes by an operator there is at most one command with addresses,
// one with discovered servers, one with certificates, and one for each key that the state keeps.

// IsObservation reports whether a command is one that a node in fallback forces by itself, because
// it takes effect only through the state.
func IsObservation(c state.Command) bool {
	return consistsOf[state.UpdateServerIP](c) || consistsOf[state.SetTarget](c) || consistsOf[state.RotateTickets](c) || consistsOf[state.PutCertificate](c)
}

// ForceObservation is Force for a node that needs no lease to serve, and has no leader.
// IsObservation must be true of c.
func (f *Fallback) ForceObservation(c state.Command) error { return f.force(c) }

// consistsOf reports whether c has operations beside its request id, all of type T.
func consistsOf[T state.Op](c state.Command) bool {
	ops := c.Ops
	if hasRequestID(c) {
		ops = ops[1:]
	}
	return len(ops) > 0 && !slices.ContainsFunc(ops, func(o state.Op) bool { _, ok := o.(T); return !ok })
}

// withObservation returns the pending changes, which it does not modify, followed by c. All have
// request ids.
func withObservation(pending []state.Command, c state.Command) []state.Command {
	first := len(pending) // of the observations since an operator's last change
	for first > 0 && IsObservation(pending[first-1]) {
		first--
	}
	recent := slices.Clone(pending[first:])
	if consistsOf[state.RotateTickets](c) {
		return slices.Concat(pending[:first], withoutExpiredKey(append(recent, c)))
	}
	sameKind, merge := consistsOf[state.UpdateServerIP], mergeAddresses
	if consistsOf[state.SetTarget](c) {
		sameKind, merge = consistsOf[state.SetTarget], mergeTargets
	}
	if consistsOf[state.PutCertificate](c) {
		sameKind, merge = consistsOf[state.PutCertificate], mergeCertificates
	}
	if i := slices.IndexFunc(recent, sameKind); i >= 0 {
		c.Ops = append(c.Ops[:1:1], merge(recent[i].Ops[1:], c.Ops[1:])...)
		recent = slices.Delete(recent, i, i+1)
	}
	return slices.Concat(pending[:first], recent, []state.Command{c})
}

// mergeAddresses returns one update for each server, from its first address to its last.
func mergeAddresses(earlier, later []state.Op) []state.Op {
	all := slices.Clone(earlier)
	for _, o := range later {
		next := o.(state.UpdateServerIP)
		i := slices.IndexFunc(all, func(o state.Op) bool {
			u := o.(state.UpdateServerIP)
			return u.Service == next.Service && u.Index == next.Index
		})
		if i < 0 {
			all = append(all, next)
			continue
		}
		next.Was = all[i].(state.UpdateServerIP).Was
		all[i] = next
	}
	return all
}

// mergeTargets returns the last change of each slot.
func mergeTargets(earlier, later []state.Op) []state.Op {
	superseded := func(o state.Op) bool {
		t := o.(state.SetTarget)
		return slices.ContainsFunc(later, func(o state.Op) bool {
			next := o.(state.SetTarget)
			return next.Slot == t.Slot && next.Service == t.Service
		})
	}
	return append(slices.DeleteFunc(slices.Clone(earlier), superseded), later...)
}

// withoutExpiredKey removes the oldest rotation if the later ones push its key out of the state.
// The next one then follows the key that it followed.
func withoutExpiredKey(all []state.Command) []state.Command {
	var at []int
	for i, c := range all {
		if consistsOf[state.RotateTickets](c) {
			at = append(at, i)
		}
	}
	if len(at) <= state.MaxTickets {
		return all
	}
	oldest, next := all[at[0]], &all[at[1]]
	rotation := next.Ops[1].(state.RotateTickets)
	rotation.Was = oldest.Ops[1].(state.RotateTickets).Was
	next.Ops = []state.Op{next.Ops[0], rotation}
	return slices.Delete(all, at[0], at[0]+1)
}
