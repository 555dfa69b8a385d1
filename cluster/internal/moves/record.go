// Package moves remembers which node held the virtual addresses when, and derives the moves from that.
//
// Each holder describes its own tenures. A Record is the union of what its node has heard, so records
// agree whatever the order of the news. They are only for reports: no decision may depend on one.
package moves

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"pen/cluster/internal/ident"
)

// Key identifies a Tenure.
type Key struct {
	Node    ident.ID `json:"node"`
	Process ident.ID `json:"process"`
	Number  uint64   `json:"number"` // tells the tenures of one process apart
}

// A Tenure is a period in which one process held the addresses without a break.
type Tenure struct {
	Key
	Term   uint64        `json:"term"` // the raft term in which it began
	Began  time.Time     `json:"-"`
	Length time.Duration `json:"length_ns"` // how long it is known to have lasted
	Reason string        `json:"reason"`    // why the node became the leader, or that it needed no election
	// Observed is what the node saw of the previous holder.
	Observed string `json:"observed,omitempty"`
	// Yielded is why the node handed the addresses over; empty: it did not, or has not said so.
	Yielded string `json:"yielded,omitempty"`
}

// A Move is a change of the node that holds the addresses.
type Move struct {
	From, To string // node ids
	At       time.Time
	Term     uint64
	Reason   string // see Tenure.Reason; may be empty
	Cause    string // what happened to From, in plain words; may be empty
}

const (
	// maxTenures bounds a Record.
	maxTenures = 128
	// precision is how far two nodes may disagree about a time.
	precision = time.Second
	// minCorrection is the least by which a known time is changed. Without it, the time that an
	// operator sees would creep with the drift between the nodes' clocks.
	minCorrection = 100 * time.Millisecond
)

// merge combines two accounts of one tenure. News is only ever late, so the earlier beginning and the
// greater length are nearer to the truth.
func (t Tenure) merge(o Tenure) Tenure {
	if t.Began.Sub(o.Began) > minCorrection {
		t.Began = o.Began
	}
	t.Length = max(t.Length, o.Length)
	t.Yielded = cmp.Or(t.Yielded, o.Yielded)
	return t
}

// compare orders tenures by their beginning. Terms decide only where the times are too close to tell,
// because fallback has no term of its own, and a recovery may lower the term.
func (t Tenure) compare(o Tenure) int {
	if t.Term != o.Term && t.Began.Sub(o.Began).Abs() < precision {
		return cmp.Compare(t.Term, o.Term)
	}
	return t.Began.Compare(o.Began)
}

// outlasts reports whether t is known to have gone on after the end of o.
func (t Tenure) outlasts(o Tenure) bool {
	return t.Began.Add(t.Length).Sub(o.Began.Add(o.Length)) > precision
}

// A Version counts the changes of one Record. Zero is the version of an empty one.
type Version uint64

// A Record holds the latest tenures. The zero value is empty. It is safe for concurrent use.
type Record struct {
	mu      sync.Mutex // guards the rest
	entries []entry    // in the order of Tenure.compare
	version Version
}

type entry struct {
	Tenure
	changed Version
}

// Add records a tenure, or what is new about a known one.
func (r *Record) Add(t Tenure) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.entries, func(e entry) bool { return e.Key == t.Key }); i >= 0 {
		t = r.entries[i].merge(t)
		if t == r.entries[i].Tenure {
			return
		}
		r.entries = slices.Delete(r.entries, i, i+1)
	}
	at := len(r.entries)
	for at > 0 && t.compare(r.entries[at-1].Tenure) < 0 {
		at--
	}
	r.version++
	r.entries = slices.Insert(r.entries, at, entry{t, r.version})
	if len(r.entries) > maxTenures {
		i := r.leastNeeded()
		r.entries = slices.Delete(r.entries, i, i+1)
	}
}

// leastNeeded returns the index of the entry that a full record drops: the oldest, unless one lies
// between two others of its node. So a holder that keeps resuming does not displace the moves.
func (r *Record) leastNeeded() int {
	for i := 1; i < len(r.entries)-1; i++ {
		if node := r.entries[i].Node; r.entries[i-1].Node == node && r.entries[i+1].Node == node {
			return i
		}
	}
	return 0
}

// Last returns the tenure of the last known holder, or the zero Tenure.
func (r *Record) Last() Tenure {
	all := r.succession()
	if len(all) == 0 {
		return Tenure{}
	}
	return all[len(all)-1]
}

// Moves returns the known moves, oldest first.
func (r *Record) Moves() (moves []Move) {
	all := r.succession()
	for i := 1; i < len(all); i++ {
		from, to := all[i-1], all[i]
		if from.Node == to.Node {
			continue
		}
		moves = append(moves, Move{
			From:   from.Node.String(),
			To:     to.Node.String(),
			At:     to.Began,
			Term:   to.Term,
			Reason: to.Reason,
			Cause:  cmp.Or(from.Yielded, to.Observed),
		})
	}
	return moves
}

// succession returns the tenures that count, oldest first. If two nodes held at once and the earlier
// one stayed, the addresses have not moved.
func (r *Record) succession() (all []Tenure) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.entries {
		if len(all) == 0 || !all[len(all)-1].outlasts(e.Tenure) {
			all = append(all, e.Tenure)
		}
	}
	return all
}
