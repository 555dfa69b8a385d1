package cluster

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/internal/base/wait"
	"pen/state"
)

// Fallback is this node's part in holding the addresses without a quorum, in a cluster of two voters.
// It gathers the evidence for DecideFallback; the caller makes the decision and holds the addresses.
type Fallback struct {
	core       *raftHandle
	self       *Self
	leaders    *leaderWatch
	peers      *peerTable
	peerList   *atomic.Pointer[peerList]
	generation *generation
	removal    *pendingRemoval
	timeout    *heartbeatTimeout
	mux        *transport.Mux
	gossip     *transport.Gossip
	store      *storage.Store
	replica    *replica
	propose    func(context.Context, state.Command) (state.Result, error)
	salvage    func(*state.View, state.Command) ([]state.Op, error)
	opText     func(state.Op) string
	startedAt  time.Time      // when this process opened the cluster port
	statusSet  wait.Broadcast // sent when SetStatus changes this node's FallbackStatus
	log        *slog.Logger

	resumes  bool                        // the previous process's restart note permits an early takeover, see PeerEvidence.Resumes
	nextNote atomic.Pointer[restartNote] // the restart note to write at exit, see PrepareRestart; nil: none
}

// fallbackStatusJSON is FallbackStatus on the wire.
type fallbackStatusJSON struct {
	SinceMS   int64  `json:"since_ms"` // milliseconds since the fallback began
	Term      uint64 `json:"term"`
	Incumbent bool   `json:"incumbent,omitempty"`
	Gateway   bool   `json:"gateway,omitempty"`
}

func (f FallbackStatus) pack(now time.Time) *fallbackStatusJSON {
	if f == (FallbackStatus{}) {
		return nil
	}
	return &fallbackStatusJSON{
		SinceMS:   max(now.Sub(f.Since).Milliseconds(), 1),
		Term:      f.Term,
		Incumbent: f.Incumbent,
		Gateway:   f.Gateway,
	}
}

func (f *fallbackStatusJSON) unpack(at time.Time) *FallbackStatus {
	if f == nil {
		return nil
	}
	return &FallbackStatus{Since: at.Add(-election.AgeOf(f.SinceMS)), Term: f.Term, Incumbent: f.Incumbent, Gateway: f.Gateway}
}

// SetActive enters or leaves fallback, in which this node holds the address without a quorum and
// neither votes for nor acknowledges another leader. It reports whether it succeeded: fallback can
// not begin while another node may have a lease or may just have been elected. The caller may leave
// fallback only once the address is removed from this node, or this node has a lease.
func (f *Fallback) SetActive(on bool) bool {
	c := f.core.Load()
	if c == nil || (on && f.generation.staleReason() != "") {
		return !on
	}
	return c.elector.SetFallback(on)
}

// SetStatus sets what this node reports while it is in fallback; the zero value otherwise.
// A change is sent at once.
func (f *Fallback) SetStatus(now FallbackStatus) {
	c := f.core.Load()
	was := f.self.status.update(func(s *ownStatus) {
		if c != nil && s.fallback == (FallbackStatus{}) && now != s.fallback && !now.Incumbent {
			// Record the takeover as a leader change now. A later election of this node is then not
			// counted again.
			f.leaders.record.update(func(l *leaders) {
				l.move(LeaderChange{To: c.id, At: now.Since, Term: now.Term, Reason: election.ChangeFallback})
			})
		}
		if s.fallback != (FallbackStatus{}) && now == (FallbackStatus{}) {
			s.pastFallbacks, s.fallbackEnded = s.pastFallbacks+1, time.Now()
		}
		s.fallback = now
	})
	if now != (FallbackStatus{}) {
		f.self.moveLog.noteHolding(was.holder, was.holderSet, now)
	}
	if c != nil && was.fallback != now {
		f.statusSet.Send()
		c.peers.pushReport()
	}
}

// SetEnabled sets whether fallback is enabled on this node. While it is, the leader gives a pair no
// third voter, since the other two could then form a quorum without this node.
func (f *Fallback) SetEnabled(enabled bool) {
	was := f.self.status.update(func(s *ownStatus) { s.fallbackEnabled = enabled })
	if c := f.core.Load(); c != nil && was.fallbackEnabled != enabled {
		c.peers.pushReport()
	}
}

// Timeout returns the heartbeat timeout to pass to DecideFallback. The two nodes' timeouts may
// differ, and may change during a partition; the result ensures that the holder releases the
// address before the other node takes it.
func (f *Fallback) Timeout(holds bool) time.Duration {
	if c := f.core.Load(); c != nil {
		for _, id := range election.Voters(c.raft) {
			if id != c.id {
				return c.elector.PairTimeout(id, holds)
			}
		}
	}
	return f.timeout.get()
}

// PeerEvidence returns what this node knows of the other node of a pair.
func (f *Fallback) PeerEvidence() PeerEvidence {
	c := f.core.Load()
	if c == nil {
		return PeerEvidence{}
	}
	other, pair := c.partner()
	s := PeerEvidence{Pair: pair && f.generation.staleReason() == ""}
	if !s.Pair {
		return s
	}
	if f.removal.is.Load() {
		return PeerEvidence{RemovalPending: true}
	}
	s.Learner = len(c.servers()) > 2
	s.Resumes = f.resumes
	last, now := f.startedAt, time.Now()
	heard := func(at time.Time, path string) {
		if at.After(f.startedAt) && !at.Before(last) {
			last = at
			s.Path = path
		}
	}
	h := f.peers.get(other)
	if h.heard() {
		heard(h.at, "the cluster's port")
		s.Outranks = c.elector.Outranks(other, h.rank())
		s.HasReported = true
	} else {
		s.Outranks = other < c.id
	}
	signs := c.elector.StatusOf(other)
	s.Filtered = signs.Filtered()
	// A gossip packet is known only by its source address, so it counts as a sign of the peer only
	// while no other node reports from that address.
	if at, ok := c.addrOf(other); ok && !f.peers.isSupplanted(parseID(other), at) {
		heard(f.mux.LastPacket(at), "gossip")
		if began := c.peers.lastRefusal(at); !began.IsZero() && !s.Filtered {
			s.Refuses, s.RefusesAge = true, now.Sub(began)
		}
	}
	heard(signs.SpokeAt, "agreement")
	heard(signs.AnsweredAt, "agreement")
	s.Silence = now.Sub(last)
	s.MayHaveLease = signs.MayHaveLease
	s.NeedsVote = signs.NeedsVote
	s.Abstains = signs.Abstains
	s.Follows = signs.LedTerm == c.raft.CurrentTerm()
	s.ProcessHasReported = h.heard() && h.hello.Boot == signs.Process
	// An observed exit stops counting once the peer is heard FallbackHoldTime or more after it. Data
	// that arrives sooner may be from the dead process. A restarted process waits a long time before it
	// takes the address, and is recognised by whatever it sends meanwhile.
	if signs.State >= election.ProcessEnded && !s.Filtered && last.Sub(signs.EndSeenAt) < FallbackHoldTime(f.timeout.get()) {
		s.ProcessEnded, s.ProcessEndedAge, s.AddressFree = true, now.Sub(signs.EndWatchedAt), signs.State == election.AddressFree
	}
	// Raft remembers a leader for longer than that leader can have a lease, so also require that the
	// leader was heard recently and has not exited.
	_, leader := c.raft.LeaderWithID()
	s.Leader = leader != "" && string(leader) != c.id && signs.LeaderHeard && !s.ProcessEnded
	// The peer's report is valid only while the process that sent it is alive.
	if h.heard() &&
		now.Sub(h.at) < reportLifetime &&
		s.Silence < 2*f.timeout.get() &&
		!s.ProcessEnded &&
		h.hello.Boot == signs.Process {
		s.Fallback = h.Fallback.unpack(h.at)
		s.HasLease = h.Leased
	}
	if signs.AnsweredAt.After(f.startedAt) {
		s.HearsUs, s.HearsUsAge = true, now.Sub(signs.AnsweredAt)
	}
	return s
}

// SendAlive sends a keepalive to the other nodes by UDP. It gets through the working direction of a
// one-way partition, which stalls TCP connections in both directions.
func (f *Fallback) SendAlive() {
	if c := f.core.Load(); c != nil {
		for _, to := range f.peerList.Load().others(c) {
			f.gossip.SendAlive(to)
		}
	}
}
