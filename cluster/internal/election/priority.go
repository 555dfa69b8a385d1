package election

import "cmp"

// Rank orders the nodes that could lead: the lesser one goes first. It stands for election earlier
// (nextPollTime), and is the successor in a transfer among equally able nodes (Candidate.Compare).
type Rank struct {
	Witness  bool
	Priority int
}

// Compare is negative if a goes before b.
func (a Rank) Compare(b Rank) int {
	return cmp.Or(compareBool(a.Witness, b.Witness), cmp.Compare(b.Priority, a.Priority))
}

// outranksLocked is Outranks with mu held.
func (e *Elector) outranksLocked(id string, r Rank) bool {
	if c := r.Compare(e.rank); c != 0 {
		return c < 0
	}
	return id < e.id
}

// Outranks reports whether the given node is preferred over this one. The lower id breaks ties.
func (e *Elector) Outranks(id string, r Rank) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.outranksLocked(id, r)
}

// SetRank sets this node's rank.
func (e *Elector) SetRank(r Rank) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.rank = r
	e.WakeLoop()
}

// OwnRank returns this node's rank.
func (e *Elector) OwnRank() Rank {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.rank
}
