package election

import (
	"slices"
	"time"
)

// Lease is the right to hold the address. When it is not renewed, package holder releases the
// address.
type Lease struct {
	// Valid means that no other node can have a lease before Until.
	Valid bool `json:"valid"`
	// Until is the currently known end of the lease, on the monotonic clock. While the lease is
	// Valid it advances several times per heartbeat timeout, without a signal on cluster.Node.Changed.
	Until time.Time `json:"until"`
	Term  uint64    `json:"term"`
	// Transferring means that this node is transferring the address: it must stop answering for it,
	// and call AnnounceRelease once it has. Until is then the time at which the transfer stops waiting
	// for that release.
	Transferring bool `json:"handing"`
	// CaughtUp means that this node has applied everything that was committed before the term.
	// cluster.Node.Changed signals when it becomes true.
	CaughtUp bool `json:"current"`
}

// ack is the newest request that a voter has acknowledged.
type ack struct {
	term uint64
	sent time.Time
}

// recordAck records that a voter has acknowledged, in the given term, a request sent at sent.
func (s *State) recordAck(id string, term uint64, sent time.Time) {
	s.updatePeer(id, func(p *Peer) {
		if p.ack.term < term || (p.ack.term == term && sent.After(p.ack.sent)) {
			p.ack = ack{term, sent}
		}
	})
}

// renewLease extends this node's lease and returns it. The lease runs from the newest send time
// that a quorum has acknowledged, for half of the shortest heartbeat timeout among the voters. self
// must be raft's leader in term; voters come from raft's latest configuration.
func (s *State) renewLease(now time.Time, self string, term uint64, voters []string) Lease {
	if term <= s.releasedTerm || (term == s.ownLease.Term && s.ownLease.Transferring) {
		return s.ownLease // a released or transferred lease is never renewed in the same term
	}
	length, sent := s.HB, make([]time.Time, 0, len(voters))
	for _, id := range voters {
		switch a := s.peers[id].ack; {
		case id == self:
			sent = append(sent, now)
		case a.term == term:
			sent = append(sent, a.sent)
			length = min(length, s.ackTimeout(now, id, a.sent))
		default:
			length = min(length, s.timeoutOf(id))
		}
	}
	quorum := Quorum(len(voters))
	if len(voters) == 0 || len(sent) < quorum {
		return s.ownLease
	}
	slices.SortFunc(sent, func(a, b time.Time) int { return b.Compare(a) })
	until := sent[quorum-1].Add(s.leaseLength(length))
	if s.ownLease.Term != term {
		s.ownLease = Lease{Term: term}
	}
	if until.After(s.ownLease.Until) && now.Before(until) {
		s.ownLease.Until = until
	}
	return s.ownLease
}

// leaseLength returns the lease length for a heartbeat timeout: half of it, except in tests.
func (s *State) leaseLength(hb time.Duration) time.Duration {
	switch {
	case s.TestLease > 0:
		return s.TestLease
	case s.TestFullLease:
		return hb
	}
	return hb / 2
}

// lease returns this node's lease with Valid evaluated at now. leads and term are raft's state.
func (s *State) lease(now time.Time, leads bool, term uint64) Lease {
	l := s.ownLease
	l.Valid = leads && l.Term == term && l.Term > s.releasedTerm && !l.Transferring && now.Before(l.Until)
	if !leads || l.Term != term {
		l.Transferring = false
	}
	return l
}

// Quorum returns the size of a majority among the given number of voters.
func Quorum(voters int) int { return voters/2 + 1 }
