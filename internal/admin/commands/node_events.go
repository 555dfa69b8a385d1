package commands

import (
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

// nodeWatch turns a series of cluster statuses into events. Each has its own time, so a fault that ends
// between two looks is still recorded. One goroutine calls note.
type nodeWatch struct {
	others eventRecord // what this node has seen of them; every node has its own account
	own    eventRecord // what only this node knows

	aliveSince map[cluster.ID]time.Time // of the members that have been heard; zero while one is away
	heldSince  time.Time                // when this node last took the addresses
	moveTerm   uint64                   // of the last move before that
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
	if !w.heldSince.IsZero() && !since.Equal(w.heldSince) && moveTerm == w.moveTerm {
		w.own.add(nodeEvent(since, s.nameOf(s.self()), "resumed", "holds the addresses again after an interruption"))
	}
	w.heldSince = since
	w.moveTerm = moveTerm
}

func nodeEvent(at time.Time, node, why, text string) facts.Event {
	return facts.Event{Time: at, Kind: facts.EventNode, Node: node, Why: why, Text: node + " " + text}
}

func (m memberNode) watchNodes() { m.nodeWatch.note(m.clusterStatus()) }

// noteCommand records who has ordered a move, which changes no setting and so is not in the audit log.
func (h *Handler) noteCommand(r request) {
	by := shortBy(h.Author(r.by))
	h.commandEvents.add(facts.Event{Time: time.Now(), Kind: facts.EventCommand, By: by, Text: by + ": " + r.Text})
}
