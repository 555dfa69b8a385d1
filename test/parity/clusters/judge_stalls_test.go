//go:build linux

package clusters

import (
	"slices"
	"time"
)

// failure is a result that fails a seed, unless it is void.
type failure struct {
	text string
	void bool // a stall of the test's machine may have caused it
}

func (f failure) String() string {
	if f.void {
		return "void: " + f.text
	}
	return f.text
}

// allVoid reports whether there are failures, and none of them stands.
func allVoid(failures []failure) bool {
	return len(failures) > 0 && !slices.ContainsFunc(failures, func(f failure) bool { return !f.void })
}

// disturbed reports whether the machine stalled in an interval, or so shortly before it that an
// election may still have lasted.
func (r *record) disturbed(in span) bool {
	return r.stalledIn(span{in.from - election, in.to}) > 0
}

// stalledIn returns how much of an interval the machine stood still.
func (r *record) stalledIn(in span) (sum time.Duration) {
	for _, s := range r.stalls {
		sum += max(0, span{max(s.from, in.from), min(s.to, in.to)}.length())
	}
	return sum
}

// lateByStalls reports whether what lasted for an interval would have met its deadline, had the machine run.
func (r *record) lateByStalls(in span, deadline time.Duration) bool {
	return in.to-r.stalledIn(in) <= deadline
}
