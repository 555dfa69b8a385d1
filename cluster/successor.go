package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"pen/cluster/internal/election"
	"pen/internal/base/wait"
)

// chooseSuccessor validates the successor to, or picks the best one if to is empty. It refuses a
// node that can hold fewer addresses, which would hand them back, unless this node is exiting.
func (t *Transfers) chooseSuccessor(c *raftCore, to string) (string, error) {
	s, _ := t.criteria(c)
	if s.MustMove = true; t.exiting.Load() {
		s.Own = election.Capacity{}
	}
	if to == "" {
		best := t.successor(c)
		if !s.Prefers(best.Capacity) {
			return "", ErrNoCandidate
		}
		return best.ID, nil
	}
	if capacity, why := t.capacityOf(to); !s.Prefers(capacity) {
		return "", errors.New(cmp.Or(why, "not eligible"))
	}
	return to, nil
}

// capacityOf returns how many of the addresses another node could hold, and why not all.
func (t *Transfers) capacityOf(id string) (election.Capacity, string) {
	least := election.Capacity{Addresses: 1} // the least that is better than no holder
	switch p, drained := t.peers.get(id), t.replica.view().Drained(id); {
	case (drained || p.LastResort) && t.returnsTo(p):
		return least, p.Why
	case drained:
		return election.Capacity{}, "drained"
	case !p.alive():
		return election.Capacity{}, "it does not answer"
	case p.hello.Witness:
		return election.Capacity{}, "witness"
	case p.LastResort && t.holdsNothing() && (p.Standing != Failing || !t.wouldServe()):
		return least, p.Why
	default:
		return p.capacity(), p.Why
	}
}

// holdsNothing reports whether this node, as the leader, would leave all addresses unserved.
func (t *Transfers) holdsNothing() bool {
	c := t.core.Load()
	if c == nil {
		return false
	}
	s, _ := t.criteria(c)
	return s.Own.IsZero()
}

// successorMaxLag is how many entries a successor may be behind. It must receive them before it can
// lead, and no node has the address meanwhile.
const successorMaxLag = 1024

// successor returns the best node to transfer to: by capacity, then by being up to date and
// connected, then by standing, then by rank. It returns the zero Candidate if there is none.
func (t *Transfers) successor(c *raftCore) election.Candidate {
	return t.successorExcept(c, func(string, time.Time) bool { return false })
}

// successorExcept is successor without the nodes for which not returns true.
func (t *Transfers) successorExcept(c *raftCore, not func(id string, now time.Time) bool) (best election.Candidate) {
	last, now := c.raft.LastIndex(), time.Now()
	for _, id := range election.Voters(c.raft) {
		if id == c.id || not(id, now) {
			continue
		}
		capacity, _ := t.capacityOf(id)
		if capacity.IsZero() {
			continue
		}
		h := t.peers.get(id)
		slow := h.Applied+successorMaxLag < last || !c.peers.connected(id)
		o := election.Candidate{ID: id, Capacity: capacity, Lagging: slow, Doubt: int(h.Standing), Rank: h.rank()}
		if capacity.All && t.returnsTo(h) {
			o.Doubt = -1
		}
		if best.ID == "" || o.Compare(best) < 0 {
			best = o
		}
	}
	return best
}

// readySuccessor waits until a node is ready to take the address that this leader can not hold, and
// returns its id; empty: none for now. Proposals are not blocked meanwhile.
func (t *Transfers) readySuccessor(ctx context.Context, c *raftCore, best string) string {
	term, last := c.raft.CurrentTerm(), c.raft.LastIndex()
	isReady := func(id string) bool {
		return c.elector.LogOf(id, term).Index >= last && c.elector.AckedWithin(id, t.timeout.get())
	}
	w := successorWait{
		preferBestFor: t.timeout.get() / 8,
		timeout:       t.timeout.get(),
		leads:         func() bool { return c.elector.Lease().Valid },
		isReady:       isReady,
		other: func() election.Candidate {
			return t.successorExcept(c, func(id string, now time.Time) bool { return !isReady(id) || t.peers.inBackoff(id, now) })
		},
	}
	capacity, _ := t.capacityOf(best)
	to := w.run(ctx, election.Candidate{ID: best, Capacity: capacity})
	if to == "" {
		t.policy.nobodyReady.Store(term)
	} else {
		t.policy.nobodyReady.Store(0)
	}
	return to
}

// successorWait chooses the successor of a leader that cannot hold the address. No node holds it
// meanwhile, and a node that seems alive may have just failed, so only a node that responds and has
// this term's log counts as ready.
type successorWait struct {
	preferBestFor time.Duration             // wait for the best node; then one with the same capacity will do
	timeout       time.Duration             // then any ready node will do, or the wait fails
	leads         func() bool               // reports whether this node is still the leader
	isReady       func(id string) bool      // reports whether the node can take over now
	other         func() election.Candidate // the best one that is ready; zero: none is
}

// run waits for a ready successor, preferring best, and returns its id, or "" if there is none.
func (w successorWait) run(ctx context.Context, best election.Candidate) string {
	began := time.Now()
	for w.leads() {
		if w.isReady(best.ID) {
			return best.ID
		}
		waited := time.Since(began)
		if waited >= w.preferBestFor {
			if o := w.other(); o.ID != "" && (waited >= w.timeout || o.Capacity.Compare(best.Capacity) >= 0) {
				return o.ID
			}
		}
		if waited >= w.timeout || !wait.Sleep(ctx, time.Millisecond) {
			return ""
		}
	}
	return ""
}

// succeedsHolder reports whether this node leads by a transfer from the last holder, and has not
// held the addresses since. A detour passes on only the leadership.
func (t *Transfers) succeedsHolder() bool {
	own := t.leaders.record.load().own
	return strings.HasPrefix(own.Reason, ChangeTransfer) && !strings.HasSuffix(own.Reason, detourReason) &&
		own.Term == t.self.status.load().lastHeld.Term+1
}

// HasSuccessor reports whether another node leads in a term after the given one. It also works
// while the local raft is blocked on the disk.
func (t *Transfers) HasSuccessor(term uint64) bool {
	c := t.core.Load()
	if c == nil {
		return false
	}
	leader, now := t.core.leader()
	return leader != "" && leader != c.id && now > term || c.elector.HasSuccessor(term)
}

// SuccessorHolds reports whether the leader of a later term reports that it holds the addresses.
func (t *Transfers) SuccessorHolds(term uint64) bool {
	return t.HasSuccessor(term) && t.peers.anyAlive(func(p peer) bool {
		return p.Leadership != nil && p.Leadership.Term > term && p.Holder != nil && p.Holder.Holding
	})
}

// HasPossibleHolder reports whether another voter is alive that is neither drained nor a witness,
// whether or not it is eligible right now.
func (t *Transfers) HasPossibleHolder() bool {
	c := t.core.Load()
	return c != nil && slices.ContainsFunc(election.Voters(c.raft), func(id string) bool {
		p := t.peers.get(id)
		return id != c.id && p.alive() && !p.hello.Witness && !t.replica.view().Drained(id)
	})
}
