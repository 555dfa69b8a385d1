// Package stall has the rules for a test in real time whose machine has stood still. A failure that
// the stall may have caused is void: it counts neither against pen nor for it. Each suite says for
// itself which failures those are. Void results are counted and bounded, so that a run that has
// decided nothing does not pass.
package stall

import (
	"fmt"
	"strconv"
	"sync"
	"testing"
)

// attempts is how often a seed is played at most.
const attempts = 3

// Test is the part of testing.T that Replays uses.
type Test interface {
	Run(name string, f func(*testing.T)) bool
	Errorf(format string, args ...any)
}

// Replays plays seeds until they have a result that is not void. Its zero value is ready, and it is
// safe for concurrent use.
type Replays struct {
	mu                      sync.Mutex // guards the rest
	failed, void, undecided []uint64
}

// Play runs attempt in a subtest named after the seed, and again if it returns void without having
// failed. If all three attempts are void, t fails.
func (r *Replays) Play(t Test, seed uint64, attempt func(*testing.T) (void bool)) {
	for range attempts {
		void := false
		if !t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { void = attempt(t) }) {
			r.note(&r.failed, seed)
			return
		}
		if !void {
			return
		}
		r.note(&r.void, seed)
	}
	r.note(&r.undecided, seed)
	t.Errorf("seed %d is undecided: all %d attempts failed while the machine stalled; repeat it on a quiet machine", seed, attempts)
}

func (r *Replays) note(list *[]uint64, seed uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*list = append(*list, seed)
}

// String names the seeds that did not pass at once.
func (r *Replays) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return fmt.Sprintf("failed: %v; undecided: %v; %d void attempts: %v", r.failed, r.undecided, len(r.void), r.void)
}

// CheckShare is the bound for a run that cannot repeat its faults. It returns an error if more than
// half of all its parts, such as rounds of faults, had a void result.
func CheckShare(void, all int) error {
	if 2*void <= all {
		return nil
	}
	return fmt.Errorf("the run is undecided: %d of its %d parts failed while the machine stalled; repeat it on a quiet machine", void, all)
}
