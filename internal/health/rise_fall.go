package health

import "errors"

// doubt is how much earlier the next check comes while the last ones say otherwise than what is
// thought of the server.
const doubt = 4

// inDoubt reports whether the last result speaks against what is thought of the server.
func (w *watch[K]) inDoubt() bool { return !w.Rehearsal && w.row > 0 && w.failed != w.Down }

// evaluate notes a result. It does not count if it says nothing about the server, or if nobody wants
// to know any more.
func (m *Monitor[K]) evaluate(w *watch[K], err error) (r Result, counts bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if w.ended {
		return r, false
	}
	if errors.Is(err, ErrUnable) {
		m.figures.Unable++
		return r, false
	}
	m.figures.Checks++
	if err != nil {
		m.figures.Failed++
	}
	r.Err = err
	if r.Changed = w.changes(err); r.Changed {
		w.Down = !w.Down
	}
	r.Down, r.Rehearsal = w.Down, w.Rehearsal
	return r, true
}

// changes notes a result, and reports whether it is the last that was missing to think otherwise of
// the server.
func (w *watch[K]) changes(err error) bool {
	if failed := err != nil; failed != w.failed {
		w.failed, w.row = failed, 0
	}
	w.row++
	need := w.Fall
	if w.Down {
		need = w.Rise
	}
	return w.inDoubt() && (w.row >= need || errors.Is(err, errStandby))
}
