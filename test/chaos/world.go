//go:build linux

package main

import (
	"slices"
	"sync"
	"time"
)

// world is what the harness itself has done to the nodes and the network: from it
// follows when somebody must hold the address.
type world struct {
	mu        sync.Mutex // guards the rest
	nodes     []machine
	cuts      map[int][]way // by the number of the fault
	busy      int           // changes under way
	phases    []phase
	outages   []*outage
	illnesses []*illness
	contacts  []contact
	scattered bool      // three nodes have no majority that could hold the address
	reunited  time.Time // when that or a cut between them last ended, or a partition in which both of two nodes held it

	pair   bool
	fast   bool // two nodes may have `timing fast`
	muted  bool // two nodes do not hear each other on the cluster's port, and in ARP they do
	joined bool // two nodes hear each other
	// keeper is the one of two nodes that has the address and keeps it when the
	// other is gone; -1: not known.
	keeper int
	began  time.Time // when what is being noted was begun: it counts before it is done; zero: now
	deaf   time.Time // since when one of two does not hear the other; zero: both do
	apart  time.Time // since when neither does
	doubt  []span    // in which both did maybe hold it, and nobody is to blame
}

// machine is a node as it was left.
type machine struct {
	witness bool
	running bool // its processes are there and run
	linked  bool
	drained bool
	unfit   bool     // it can not take the address for a reason of its own
	ill     *illness // nil: its tracked program passes
	causes  int      // of that illness
	// sure: it was seen to be well since anything has happened to it. A node that
	// comes back needs its time; only sure ones are counted on.
	sure bool
	life int // how often its program was started or its data taken away
	// whole is since when it can reach the servers.
	whole   time.Time
	started time.Time // when its program last was
}

// way is a direction between two nodes, or a node and the clients.
type way struct{ from, to int }

// gatewaySide is the clients, and the gateway among them, in a way.
const gatewaySide = -1

// phase is what was needed since a moment, until the next one.
type phase struct {
	since time.Time
	need  need
}

// need is whether somebody has to hold the address.
type need uint8

const (
	none need = iota
	soon
	late    // after one of two nodes has found out that it is alone
	reunion // after the winner of an election has waited for the last holder
)

// neighbourRetry is how long a kernel may take to find another node again after a cut.
const neighbourRetry = time.Second

func newWorld(c lineup) *world {
	nodes := c.nodes()
	w := &world{nodes: make([]machine, nodes), cuts: map[int][]way{}, pair: c == pair, joined: true, keeper: -1}
	for i := range w.nodes {
		w.nodes[i] = machine{running: true, linked: true}
	}
	w.nodes[nodes-1].witness = c == witness
	return w
}

// alter does something to the world. While it is done nothing is due; afterwards
// the world is what note makes of it.
func (w *world) alter(do func() error, note func()) error {
	w.mu.Lock()
	w.busy++
	w.mark()
	w.mu.Unlock()
	began := time.Now()
	err := do()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.busy--
	w.began = began
	defer func() { w.began = time.Time{} }()
	note()
	w.mark()
	return err
}

// note says that something is so from now on.
func (w *world) note(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
	w.mark()
}

// setCuts replaces the cuts of a fault. After a cut, a voter gets the leader's retransmitted segments late
// and holds its vote back, which a candidate cannot tell from a pause of the network. It is called with mu held.
func (w *world) setCuts(fault int, ways []way) {
	if !w.pair && slices.ContainsFunc(w.cuts[fault], func(c way) bool { return c.from != gatewaySide && c.to != gatewaySide }) {
		w.reunited = time.Now()
	}
	w.cuts[fault] = ways
}

// mark begins a phase. It is called with mu held.
func (w *world) mark() {
	p := phase{since: time.Now()}
	w.markContact(p.since)
	if w.pair {
		w.markPair(p.since)
	}
	if w.scattered {
		w.reunited = p.since
	}
	w.scattered = !w.pair && !w.needsHolder()
	switch {
	case w.busy > 0:
	case w.pair:
		p.need = w.pairNeed()
	case !w.scattered && !w.illAndCut():
		p.need = soon
	}
	if p.need == soon && p.since.Sub(w.reunited) < neighbourRetry {
		p.need = reunion
	}
	w.phases = append(w.phases, p)
}

// needsHolder reports whether somebody has to hold the address: a majority of sure nodes hear
// each other, and one of them can.
func (w *world) needsHolder() bool {
	for first := range w.nodes {
		party := []int{}
		able := false
		for i := range w.nodes {
			n := (first + i) % len(w.nodes)
			if !w.counts(n) || !w.joins(n, party) {
				continue
			}
			party = append(party, n)
			able = able || w.nodes[n].able()
		}
		if able && len(party) > len(w.nodes)/2 {
			return true
		}
	}
	return false
}

// able reports whether it can hold the address.
func (m machine) able() bool { return !m.witness && !m.drained && !m.unfit && m.ill == nil }

func (w *world) counts(n int) bool {
	m := w.nodes[n]
	return m.running && m.linked && m.sure
}

func (w *world) joins(n int, party []int) bool {
	for _, o := range party {
		if w.cut(n, o) || w.cut(o, n) {
			return false
		}
	}
	return true
}

func (w *world) cut(from, to int) bool {
	for _, ways := range w.cuts {
		if slices.Contains(ways, (way{from, to})) {
			return true
		}
	}
	return false
}

// life is how often a node has begun anew.
func (w *world) life(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.nodes[n].life
}

// span is a while with a beginning and an end.
type span struct{ from, to time.Time }

func (s span) length() time.Duration { return s.to.Sub(s.from) }

// duty is a span in which somebody had to hold the address.
type duty struct {
	span
	need need
}

// duties are the spans between two moments in which nothing changed and somebody had
// to hold the address. What is before is forgotten.
func (w *world) duties(from, to time.Time) (all []duty) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, p := range w.phases {
		end := to
		if i+1 < len(w.phases) && w.phases[i+1].since.Before(to) {
			end = w.phases[i+1].since
		}
		begin := p.since
		if begin.Before(from) {
			begin = from
		}
		if p.need != none && begin.Before(end) {
			all = append(all, duty{span{begin, end}, p.need})
		}
	}
	for len(w.phases) > 1 && w.phases[1].since.Before(to) {
		w.phases = w.phases[1:]
	}
	return all
}
