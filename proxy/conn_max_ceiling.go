package proxy

import "pen/state"

// The automatic shares can add up to more than the explicit limits leave: each is at least 500, and one
// service may have borrowed what the others need later. The ceiling keeps that excess out of the
// descriptors of the services with an explicit conn_max.

// ceiling bounds the connections of all services with conn_max auto together. It is immutable. A nil
// ceiling allows everything.
type ceiling struct {
	slots credit
	files *fileBudget
}

// newCeiling returns the ceiling for these sharers, if explicit limits have taken slots. Settings that
// do not fit into the descriptors get none, or unused limits could lock all sharers out.
func newCeiling(files *fileBudget, taken int, sharers []*frontend) *ceiling {
	left := int(files.maxFiles)/FilesPerConn - taken
	if taken == 0 || left < state.Defaults().ConnMax {
		return nil
	}
	return &ceiling{credit{left, sharers}, files}
}

// allows reports whether the sharers may have that many more connections. It adds theirs up only once
// enough descriptors are in use.
func (c *ceiling) allows(more int) bool {
	return c == nil || c.files.filesInUse()+more < c.slots.below || c.slots.left() >= more
}
