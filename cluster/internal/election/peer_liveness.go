package election

import (
	"cmp"
	"slices"
	"time"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
)

// Peer is what this node knows about another: its process, its log, its timeouts and when it
// was last heard.
type Peer struct {
	rank      Rank
	log       LogMatch
	ack       ack            // the newest request from this node, as leader, that the peer has acknowledged
	timeout   peerTimeout    // the peer's own heartbeat timeout
	confirmed *knownTimeouts // this node's timeouts that the peer may be assuming; nil: the peer has confirmed none
	pace      Pace           // the peer's last report about elections on slow disks; valid until paceUntil
	paceUntil time.Time

	State        ProcessState
	Process      ident.ID  // boot id of the peer's newest known process; zero: none
	endedProcess ident.ID  // boot id of the peer's process that has ended
	EndSeenAt    time.Time // when the end of endedProcess was first observed
	// EndWatchedAt is when the end of the peer's process was last observed. An observation counts only
	// if it comes within MaxWatchGap of the peer's last answer, or of the previous observation that
	// counted.
	EndWatchedAt time.Time
	lifeline     lifeline
	// PortClosedAt is when the peer's port was first found closed after the last connection to it;
	// zero: it was not.
	PortClosedAt time.Time

	recordedAt time.Time  // time of the last RecordPeer: a hello, or a report with a rank
	polledAt   time.Time  // send time of the last poll to which the peer replied
	SpokeAt    time.Time  // when the last raft request arrived that showed the peer to be alive
	AnsweredAt time.Time  // send time of the last report that the peer has answered; StatusOf also counts raft requests
	Abstention Abstention // the peer's promise not to enter fallback, from its answer to this node's last report
}

// lastAnswered is AnsweredAt, or the send time of the last acknowledged raft request if that is later.
func (p *Peer) lastAnswered() time.Time { return later(p.AnsweredAt, p.ack.sent) }

// ProcessState is what is known about a peer's process. Unlike silence, an observed exit shows that
// the peer is down, unless Peer.Filtered is true. A later hello or report from the peer normally
// resets the state, see recordStart.
type ProcessState uint8

// The states.
const (
	processRunning ProcessState = iota // the peer's process runs, as far as is known
	ProcessEnded                       // the peer's port was found closed after this node had been connected to it; see Peer.Filtered
	AddressFree                        // the peer's guard reported the exit, and that the host no longer answers for the address
)

// LogMatch is how far a follower's log is known to match the leader's (Raft's matchIndex), and the
// commit index that the follower has received.
type LogMatch struct{ term, Index, Committed uint64 }

// PeerStatus is a snapshot of the facts from which cluster.PeerEvidence is built.
type PeerStatus struct {
	Peer
	MayHaveLease bool   // another node's lease may still be valid
	NeedsVote    bool   // this node is in fallback, and a candidate with a newer log has just asked for its vote
	Abstains     bool   // the peer holds no address, and has promised not to enter fallback
	LeaderHeard  bool   // a leader was heard within two heartbeat timeouts, and this node is not in fallback
	LedTerm      uint64 // the term that the peer has led, if it is the last leader that this node heard; else zero
}

// StatusOf returns what this node knows of the peer with that id.
func (e *Elector) StatusOf(id string) PeerStatus {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	s := PeerStatus{
		Peer: e.State.peers[id], MayHaveLease: e.State.otherMayHaveLease(now),
		NeedsVote:   now.Sub(e.voteWantedAt) < 2*e.Timeout(),
		LeaderHeard: now.Sub(e.State.lastContact) < 2*e.Timeout() && !e.State.inFallback,
	}
	if e.State.leader == id {
		s.LedTerm = e.State.leaderTerm
	}
	s.Abstains = e.State.canRelyOn(now, s.Abstention)
	s.AnsweredAt = s.lastAnswered()
	return s
}

// UpdatePeer updates the record of a peer under the lock.
func (e *Elector) UpdatePeer(id string, change func(*Peer)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.State.updatePeer(id, change)
}

// OnPortClosed records that a connect to a peer was refused. That normally means that the peer's host is
// up but its process is gone, so that its lease will not be renewed.
func (e *Elector) OnPortClosed(h transport.Hello) {
	id := h.Node.String()
	e.onPeerDeath(id)
	e.RecordExit(h, ProcessEnded)
	e.UpdatePeer(id, func(p *Peer) {
		if p.PortClosedAt.IsZero() {
			p.PortClosedAt = time.Now()
		}
	})
}

// OnPortOpen records that a connect to a peer has succeeded.
func (e *Elector) OnPortOpen(id string) {
	e.UpdatePeer(id, func(p *Peer) {
		p.PortClosedAt = time.Time{}
		p.lifeline.onConnect()
	})
}

// DiedSince reports whether a node's port was first found closed after the time heard, and has not
// accepted a connection since.
func (e *Elector) DiedSince(id string, heard time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.State.peers[id].PortClosedAt.After(heard)
}

// MaxWatchGap is the longest time without news of a peer after which an observation of its exit still
// counts, see Peer.EndWatchedAt. Such an exit lets a holder in fallback go on although its gateway does
// not answer. A peer that has been out of contact for longer relies on its exit not counting, so this
// value must never grow.
const MaxWatchGap = 5 * time.Second

// RecordExit notes that a process has ended.
func (e *Elector) RecordExit(h transport.Hello, how ProcessState) {
	e.UpdatePeer(h.Node.String(), func(p *Peer) {
		was, now := p.State, time.Now()
		switch {
		case was != processRunning && p.endedProcess == h.Boot:
			how = max(how, was)
		case p.Process != h.Boot && !p.Process.IsZero():
			return // the peer has started another process by now
		default:
			p.EndSeenAt = now
		}
		p.State = how
		p.endedProcess = h.Boot
		if now.Sub(later(p.EndWatchedAt, p.lastAnswered())) < MaxWatchGap {
			p.EndWatchedAt = now
			p.lifeline.refused = true
		}
		if how != was {
			e.leaseChanged.Send()
		}
	})
}

// makeRoomFor evicts the non-voter that was heard least recently if the table has no place for id.
// Voters are kept: the lease depends on the timeout that a voter has reported.
func (s *State) makeRoomFor(id string, voters []string) {
	ident.MakeRoom(s.peers, id, func(a, b string) int {
		// A node that is no voter has the index -1, and so is evicted before any voter.
		byVote := cmp.Compare(slices.Index(voters, a), slices.Index(voters, b))
		return cmp.Or(byVote, s.peers[a].recordedAt.Compare(s.peers[b].recordedAt))
	})
}

// recordStart records a peer's current process from its hello. It does not undo AddressFree for the
// same process: a hello sent before the guard's release may be read after it. It is called with mu
// held.
func (e *Elector) recordStart(h transport.Hello) {
	e.State.updatePeer(h.Node.String(), func(p *Peer) {
		p.rank, p.Process, p.recordedAt = Rank{h.Witness, int(h.Priority)}, h.Boot, time.Now()
		if p.State != processRunning && (p.endedProcess != h.Boot || p.State != AddressFree) {
			p.State = processRunning
			e.leaseChanged.Send()
		}
	})
}
