package election

import (
	"cmp"
	"slices"
	"time"
)

// Capacity is how many of the virtual addresses a node could hold now. All addresses stay on one node,
// so nodes are compared by capacity: the addresses belong on the node that can hold the most. The zero
// value means that the node could hold none.
//
// The functions in this file are pure: nodes with the same reports reach the same decision.
type Capacity struct {
	// All means every address that the node knows of, whatever their number: configuration files
	// differ while an address is rolled out node by node.
	All bool
	// Addresses is how many addresses the node could hold. Comparisons ignore it if All is set.
	Addresses int
}

// IsZero reports whether a node could hold nothing.
func (c Capacity) IsZero() bool { return !c.All && c.Addresses <= 0 }

// Compare is positive if c is more than o.
func (c Capacity) Compare(o Capacity) int {
	switch {
	case c.All && o.All:
		return 0
	case c.All:
		return 1
	case o.All:
		return -1
	}
	return cmp.Compare(max(c.Addresses, 0), max(o.Addresses, 0))
}

// A CapacityMove is a transfer of held addresses to a node that seems a better holder, such as one that
// reported more capacity. That judgement can be wrong, and the addresses would then bounce between
// nodes. So every node remembers these moves, whichever leader made them, and reports them to the
// others.
type CapacityMove struct {
	Term  uint64 `json:"term"` // the term in which the addresses were transferred
	AgoMS int64  `json:"ago_ms"`

	At time.Time `json:"-"`
}

// CapacityMoves are the most recent moves, oldest first.
type CapacityMoves []CapacityMove

const (
	// moveCooldown is how long a capacity move normally holds off the next one. It doubles with each
	// move, up to maxMoveCooldown.
	moveCooldown, maxMoveCooldown = time.Minute, 4 * time.Minute
	// moveCooldownReset is the time without a capacity move after which the doubling starts over.
	moveCooldownReset = 15 * time.Minute
	maxMoves          = 8
)

// CooldownEnd returns when the next capacity move is allowed.
func (c CapacityMoves) CooldownEnd() time.Time {
	if len(c) == 0 {
		return time.Time{}
	}
	wait := moveCooldown
	for i := len(c) - 1; i > 0 && c[i].At.Sub(c[i-1].At) < moveCooldownReset; i-- {
		wait = min(2*wait, maxMoveCooldown)
	}
	return c[len(c)-1].At.Add(wait)
}

// Add adds a move unless it is already known.
func (c CapacityMoves) Add(o CapacityMove) CapacityMoves {
	if slices.ContainsFunc(c, func(k CapacityMove) bool { return k.Term == o.Term }) {
		return c
	}
	all := append(slices.Clone(c), o)
	slices.SortFunc(all, func(a, b CapacityMove) int { return a.At.Compare(b.At) })
	return all[max(0, len(all)-maxMoves):]
}

// Merge adds the moves in another node's report, which was received at the given time.
func (c CapacityMoves) Merge(said CapacityMoves, at time.Time) CapacityMoves {
	for _, o := range said[:min(len(said), maxMoves)] {
		// Skip expired moves, which would only push out relevant ones.
		if age := AgeOf(o.AgoMS); age < moveCooldownReset {
			c = c.Add(CapacityMove{Term: o.Term, At: at.Add(-age)})
		}
	}
	return c
}

// ForReport returns the moves to put in a report. It uses ages, because clocks differ.
func (c CapacityMoves) ForReport(now time.Time) CapacityMoves {
	var said CapacityMoves
	for _, o := range c {
		if age := now.Sub(o.At); age < moveCooldownReset {
			said = append(said, CapacityMove{Term: o.Term, AgoMS: age.Milliseconds()})
		}
	}
	return said
}

// AgeOf converts an age in milliseconds from a peer's message, clamped to 0..maxAge.
func AgeOf(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), maxAge.Milliseconds())) * time.Millisecond
}

// maxAge bounds the age of an event in a peer's report; no useful age is longer.
const maxAge = 365 * 24 * time.Hour
