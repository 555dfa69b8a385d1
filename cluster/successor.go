package cluster

import (
	"context"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/succession"
	"pen/internal/base/wait"
)

// chooseSuccessor validates the plan's successor, or picks the best one if it names none. A node that
// is exiting also accepts a successor that can hold fewer addresses.
func (t *Transfers) chooseSuccessor(c *raftCore, plan transferPlan) (string, error) {
	s, anyCapacity := t.situation(c), plan.anyCapacity || t.exiting.Load()
	if anyCapacity {
		s = s.Yielding()
	}
	if plan.to != "" {
		return plan.to, s.Accepts(plan.to, anyCapacity)
	}
	if best := s.Best().ID; s.Accepts(best, anyCapacity) == nil {
		return best, nil
	}
	return "", ErrNoCandidate
}

// readySuccessor waits until a node is ready to take the address that this leader cannot or should
// not hold, and returns its id; empty: none for now. Proposals are not blocked meanwhile.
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
			s := t.situation(c)
			return s.BestExcept(func(n succession.Node) bool { return !isReady(n.ID) || n.InBackoff || !s.CouldSucceed(n.ID) })
		},
	}
	capacity, _ := t.situation(c).CapacityOf(best)
	to := w.run(ctx, election.Candidate{ID: best, Capacity: capacity})
	if to == "" {
		t.policy.nobodyReady.Store(term)
	} else {
		t.policy.nobodyReady.Store(0)
	}
	return to
}

// successorWait chooses the successor of a leader that cannot or should not hold the address. The
// address may be unserved meanwhile, and a node that seems alive may have just failed. So only a node
// that responds and has this term's log counts as ready.
type successorWait struct {
	preferBestFor time.Duration             // how long to wait for the best successor; then a node from other will do, if it has no less capacity
	timeout       time.Duration             // after this time a node from other will do whatever its capacity, or the wait fails
	leads         func() bool               // reports whether this node still has its lease
	isReady       func(id string) bool      // reports whether the node can take over now
	other         func() election.Candidate // returns the best ready node that could succeed and is not in backoff; zero: none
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

// succeedsHolder reports whether this node was elected by a transfer from the last holder, and has not
// held the addresses since. The transfer may have passed through a successor that was itself drained. A
// detour does not count, since it passes on only the leadership.
func (t *Transfers) succeedsHolder(lastHeld tenure) bool {
	own := t.leaders.record.load().own
	kind := election.KindOf(own.Reason)
	if !kind.IsTransfer() || kind == election.KindDetourTransfer {
		return false
	}
	return own.Term == lastHeld.Term+1 || (own.Term > lastHeld.Term && kind == election.KindDrainTransfer)
}

// HasSuccessor reports whether another node leads in a term after the given one. It also works
// while the local raft is blocked on the disk.
func (t *Transfers) HasSuccessor(term uint64) bool {
	c := t.core.Load()
	if c == nil {
		return false
	}
	leader, now := t.core.leader()
	return (leader != "" && leader != c.id && now > term) || c.elector.HasSuccessor(term)
}

// SuccessorHolds reports whether the leader of a later term reports that it holds the addresses.
func (t *Transfers) SuccessorHolds(term uint64) bool {
	return t.HasSuccessor(term) && t.peers.anyAlive(func(p peer) bool {
		return p.Leadership != nil && p.Leadership.Term > term && p.holds()
	})
}

// SuccessorTakes reports whether the leader of a later term has taken the addresses, or can be expected
// to. That is not expected of a leader that has fallen silent, or that could hold no address, such as a
// witness.
func (t *Transfers) SuccessorTakes(term uint64) bool {
	c := t.core.Load()
	if c == nil || !t.HasSuccessor(term) {
		return false
	}
	if t.self.status.load().lastHeld.Term > term || t.SuccessorHolds(term) {
		return true
	}
	id, _ := c.elector.LeaderAfter(term)
	return time.Since(c.elector.StatusOf(id).SpokeAt) < t.timeout.get()/2 &&
		!t.peers.get(id).fitness().Capacity.IsZero()
}
