package health

import (
	"cmp"
	"errors"
	"time"
)

// fastIntervalDivisor gives the default of Plan.FastInterval.
const fastIntervalDivisor = 4

// inTransition reports whether the last result contradicts the server's status.
func (w *watch[K]) inTransition() bool { return !w.ObserveOnly && w.streak > 0 && w.failed != w.Down }

// currentInterval returns the time from the last check to the next. An observer repeats a failed check
// soon, because the failure counts towards Fall until a check passes, and may have been its own fault.
func (w *watch[K]) currentInterval() time.Duration {
	switch {
	case w.inTransition():
		return cmp.Or(w.FastInterval, w.Interval/fastIntervalDivisor)
	case w.ObserveOnly && w.failed && !w.Down:
		return cmp.Or(w.FastInterval, w.Interval)
	}
	return w.Interval
}

// evaluate records a result and updates the server's status. The result does not count if the check
// could not be made (ErrUnable) or the server is no longer watched.
func (m *Monitor[K]) evaluate(w *watch[K], err error) (r Result, counts bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if w.ended {
		return r, false
	}
	if errors.Is(err, ErrUnable) || (w.passed && errors.Is(err, errWithheld)) {
		m.figures.Unable++
		return r, false
	}
	m.figures.Checks++
	if err != nil {
		m.figures.Failed++
	}
	r.Err, w.passed = err, err == nil
	r.Changed = w.recordResult(err)
	if r.Changed {
		w.Down = !w.Down
	}
	r.Down = w.Down
	r.ObserveOnly = w.ObserveOnly
	r.Began = w.began
	return r, true
}

// recordResult counts a result, and reports whether it completes the Rise or Fall that changes the
// server's status.
func (w *watch[K]) recordResult(err error) bool {
	if failed := err != nil; failed != w.failed {
		w.failed = failed
		w.streak = 0
	}
	w.streak++
	need := w.Fall
	if w.Down {
		need = w.Rise
	}
	return w.inTransition() && (w.streak >= need || (err != nil && WrongRole(err.Error())))
}
