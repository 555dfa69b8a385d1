package cluster

import (
	"cmp"
	"context"
	"errors"
	"time"

	"pen/cluster/internal/election"
)

// chooseSuccessor validates the successor to, or picks the best one if to is empty. It refuses a
// node that can hold fewer addresses, which would hand them back, unless this node is exiting.
func (n *raftNode) chooseSuccessor(to string) (string, error) {
	s, _ := n.transferCriteria()
	if s.MustMove = true; n.transfers.exiting.Load() {
		s.Own = election.Capacity{}
	}
	if to == "" {
		best := n.successor()
		if !s.Prefers(best.Capacity) {
			return "", ErrNoCandidate
		}
		return best.ID, nil
	}
	if c, why := n.capacityOf(to); !s.Prefers(c) {
		return "", errors.New(cmp.Or(why, "not eligible"))
	}
	return to, nil
}

// capacityOf returns how many of the addresses another node could hold, and why not all.
func (n *raftNode) capacityOf(id string) (election.Capacity, string) {
	switch p := n.peers.get(id); {
	case n.View().Drained(id):
		return election.Capacity{}, "drained"
	case !p.alive():
		return election.Capacity{}, "it does not answer"
	case p.hello.Witness:
		return election.Capacity{}, "witness"
	default:
		return p.capacity(), p.Why
	}
}

// successorMaxLag is how many entries a successor may be behind. It must receive them before it can
// lead, and no node has the address meanwhile.
const successorMaxLag = 1024

// successor returns the best node to transfer to: by capacity, then by being up to date and
// connected, then by rank. It returns the zero Candidate if there is none.
func (n *raftNode) successor() election.Candidate {
	return n.successorExcept(func(string, time.Time) bool { return false })
}

// successorExcept is successor without the nodes for which not returns true.
func (n *raftNode) successorExcept(not func(id string, now time.Time) bool) (best election.Candidate) {
	last, now := n.core.raft.LastIndex(), time.Now()
	for _, id := range election.Voters(n.core.raft) {
		if id == n.core.id || not(id, now) {
			continue
		}
		c, _ := n.capacityOf(id)
		if c.IsZero() {
			continue
		}
		h := n.peers.get(id)
		slow := h.Applied+successorMaxLag < last || !n.core.peers.connected(id)
		o := election.Candidate{ID: id, Capacity: c, Lagging: slow, Rank: h.rank()}
		if best.ID == "" || o.Compare(best) < 0 {
			best = o
		}
	}
	return best
}

// readySuccessor waits until a node is ready to take the address that this leader can not hold, and
// returns its id; empty: none for now. Proposals are not blocked meanwhile.
func (n *raftNode) readySuccessor(ctx context.Context, best string) string {
	term, last := n.core.raft.CurrentTerm(), n.core.raft.LastIndex()
	isReady := func(id string) bool {
		return n.core.elector.LogOf(id, term).Index >= last && n.core.elector.AckedWithin(id, n.HeartbeatTimeout())
	}
	w := election.SuccessorWait{
		PreferBestFor: n.HeartbeatTimeout() / 8,
		Timeout:       n.HeartbeatTimeout(),
		Leads:         func() bool { return n.core.elector.Lease().Valid },
		IsReady:       isReady,
		Other: func() election.Candidate {
			return n.successorExcept(func(id string, now time.Time) bool { return !isReady(id) || n.transfers.policy.InBackoff(id, now) })
		},
	}
	capacity, _ := n.capacityOf(best)
	to := w.Run(ctx, election.Candidate{ID: best, Capacity: capacity})
	if to == "" {
		n.transfers.policy.NobodyReady.Store(term)
	} else {
		n.transfers.policy.NobodyReady.Store(0)
	}
	return to
}

// HasSuccessor reports whether another node leads in a term after the given one. It also works
// while the local raft is blocked on the disk.
func (n *Node) HasSuccessor(term uint64) bool {
	c := n.core.Load()
	if c == nil {
		return false
	}
	leader, now := n.Leader()
	return leader != "" && leader != c.id && now > term || c.elector.HasSuccessor(term)
}

// SuccessorHolds reports whether the leader of a later term reports that it holds the addresses.
func (n *Node) SuccessorHolds(term uint64) bool {
	return n.HasSuccessor(term) && n.peers.anyAlive(func(p peer) bool {
		return p.Leadership != nil && p.Leadership.Term > term && p.Holder != nil && p.Holder.Holding
	})
}
