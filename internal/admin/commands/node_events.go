package commands

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/admin/facts"
)

// maxRecordedEvents bounds an eventRecord. The oldest go first.
const maxRecordedEvents = 200

// An eventRecord keeps the latest events of one source, so that no source displaces another. It is safe
// for concurrent use.
type eventRecord struct {
	mu   sync.Mutex // guards last
	last []facts.Event
}

func (r *eventRecord) add(e facts.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.last) == maxRecordedEvents {
		r.last = slices.Delete(r.last, 0, 1)
	}
	r.last = append(r.last, e)
}

func (r *eventRecord) list() []facts.Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.last)
}

// addRepeated is add, except that e replaces the last event if that is of the same kind, and continues
// reports true for it. e then has the count of both.
func (r *eventRecord) addRepeated(e facts.Event, continues func(last facts.Event) bool) {
	e.Count = 1
	r.mu.Lock()
	if n := len(r.last); n > 0 && r.last[n-1].Why == e.Why && continues(r.last[n-1]) {
		e.Count += r.last[n-1].Count
		e.Text += fmt.Sprintf(" (%d in a row)", e.Count)
		r.last = r.last[:n-1]
	}
	r.mu.Unlock()
	r.add(e)
}

// Interruptions less than seriesGap apart are one event. From minInterruptions within incidentTime on, they
// are a problem.
const (
	seriesGap        = 10 * time.Minute
	minInterruptions = 3
)

// nodeWatch turns a series of cluster statuses into events. Each has its own time, so a fault that ends
// between two looks is still recorded. One goroutine calls note.
type nodeWatch struct {
	others eventRecord // what this node has seen of them; every node has its own account
	own    eventRecord // what only this node knows

	aliveSince map[cluster.ID]time.Time // of the members that have been heard; zero while one is away
	heldSince  time.Time                // when this node last took the addresses
	moveTerm   uint64                   // of the last move before that
	isInSeries bool                     // there was an interruption since that move

	mu      sync.Mutex
	resumed []time.Time // the ends of the last minInterruptions interruptions, oldest first; guarded by mu
}

func (w *nodeWatch) note(s *clusterStatus) {
	w.noteOthers(s)
	w.noteHolding(s)
}

func (w *nodeWatch) noteOthers(s *clusterStatus) {
	before := w.aliveSince
	w.aliveSince = map[cluster.ID]time.Time{}
	for i := range s.Members {
		m := &s.Members[i]
		since, known := before[m.ID]
		isOnlyInGossip := m.Alive && m.AliveSince.IsZero() // it has sent no report yet
		isNeverHeard := !known && !m.Alive && m.Heard.IsZero()
		if m.Self || isOnlyInGossip || isNeverHeard {
			continue
		}
		w.aliveSince[m.ID] = time.Time{}
		switch {
		case m.Alive:
			w.aliveSince[m.ID] = m.AliveSince
			if known && !m.AliveSince.Equal(since) {
				w.others.add(nodeEvent(m.AliveSince, s.nameOf(m), "back", "is back"))
			}
		case known && since.IsZero(): // its absence is recorded
		case m.Exited:
			w.others.add(nodeEvent(m.Heard, s.nameOf(m), "ended", "is gone: its process has ended"))
		default:
			w.others.add(nodeEvent(m.Heard, s.nameOf(m), "silent", "does not respond"))
		}
	}
}

// noteHolding records that this node has lost the addresses and taken them again, which is no move.
func (w *nodeWatch) noteHolding(s *clusterStatus) {
	if s.Address == nil || !s.Address.Held {
		return
	}
	var moveTerm uint64
	if move := s.lastMove(); move != nil {
		moveTerm = move.Term
	}
	since := *s.Address.Since
	switch {
	case moveTerm != w.moveTerm:
		w.isInSeries = false
	case !w.heldSince.IsZero() && !since.Equal(w.heldSince):
		w.noteInterruption(nodeEvent(since, s.nameOf(s.self()), "resumed", "holds the addresses again after an interruption"))
	}
	w.heldSince = since
	w.moveTerm = moveTerm
}

func (w *nodeWatch) noteInterruption(e facts.Event) {
	w.own.addRepeated(e, func(last facts.Event) bool { return w.isInSeries && e.Time.Sub(last.Time) < seriesGap })
	w.isInSeries = true
	w.mu.Lock()
	defer w.mu.Unlock()
	w.resumed = append(w.resumed, e.Time)
	w.resumed = w.resumed[max(len(w.resumed)-minInterruptions, 0):]
}

// problems reports a holder that keeps losing its lease. Each look at the cluster may find it sound.
func (w *nodeWatch) problems(s *clusterStatus) []facts.Problem {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.resumed) < minInterruptions || s.Now.Sub(w.resumed[0]) > incidentTime || s.Address == nil || !s.Address.Held {
		return nil
	}
	return []facts.Problem{{
		Kind: facts.Interruptions,
		Text: fmt.Sprintf("has lost and regained the addresses at least %d times in %s", minInterruptions, facts.Span(int64(incidentTime/time.Second))),
		Why:  "clients get no response during each interruption",
		Fix:  "check the load of this machine and the network between the nodes; a longer `timing` tolerates longer delays",
	}}
}

func nodeEvent(at time.Time, node, why, text string) facts.Event {
	return facts.Event{Time: at, Kind: facts.EventNode, Node: node, Why: why, Text: node + " " + text}
}

func (m memberNode) watchNodes(ctx context.Context) {
	s := m.clusterStatus()
	m.nodeWatch.note(s)
	m.fetchMoveOrders(ctx, s)
	m.explainServerEvents(ctx, s)
}
