package election

import (
	"time"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
)

// Peer is what this node has seen of another: of its process, its log and its words.
type Peer struct {
	rank Rank
	log  LogMatch

	State     ProcessState
	Process   ident.ID  // the newest one that is known; zero: none
	endedFrom ident.ID  // the one that has ended
	EndSeenAt time.Time // when that was last seen
	// PortClosedAt is when its port was first found closed since there was a connection with
	// it; zero: it was not.
	PortClosedAt time.Time

	SpokeAt    time.Time // when it last spoke on a stream of raft's
	AnsweredAt time.Time // when that was said to it which it has answered last: it had to hear it
}

// ProcessState is what is known of the process of another node. That it has ended is a proof
// where silence is none. It counts until that node is heard again.
type ProcessState uint8

// The states.
const (
	processRunning ProcessState = iota // as far as is known
	ProcessEnded                       // its port was found closed by who had a connection with it
	AddressFree                        // its guard has said so, and that nothing there answers for the address any more
)

// LogMatch is how far the log of a follower is known to be that of the leader, and how
// far it knows what was committed.
type LogMatch struct{ term, Index, Committed uint64 }

// Signs is what PeerEvidence is made of, at one moment.
type Signs struct {
	Peer
	MayHaveLease bool // a lease of the other may still stand
	NeedsVote    bool // it needs this node's vote to lead, and knows more
	LeaderHeard  bool // lately
}

// SignsOf is what is known of a node.
func (e *Elector) SignsOf(id string) Signs {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	s := Signs{
		Peer: e.peers[id], MayHaveLease: e.State.otherMayHaveLease(now),
		NeedsVote: now.Sub(e.voteWantedAt) < 2*e.Timeout(), LeaderHeard: now.Sub(e.State.lastContact) < 2*e.Timeout(),
	}
	s.AnsweredAt = later(s.AnsweredAt, e.State.acks[id].sent)
	return s
}

// Note changes what is known of a node.
func (e *Elector) Note(id string, change func(*Peer)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peers[id]
	change(&p)
	e.peers[id] = p
}

// OnPortClosed notes that a host is there and its process is not: its lease ends, and nobody
// renews it.
func (e *Elector) OnPortClosed(h transport.Hello) {
	id := h.Node.String()
	e.onPeerDeath(id)
	e.RecordExit(h, ProcessEnded)
	e.Note(id, func(p *Peer) {
		if p.PortClosedAt.IsZero() {
			p.PortClosedAt = time.Now()
		}
	})
}

// DiedSince reports whether the process of a node has gone since it was last heard.
func (e *Elector) DiedSince(id string, heard time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.peers[id].PortClosedAt.After(heard)
}

// RecordExit notes that a process has ended.
func (e *Elector) RecordExit(h transport.Hello, how ProcessState) {
	e.Note(h.Node.String(), func(p *Peer) {
		was := p.State
		if was != processRunning && p.endedFrom == h.Boot {
			how = max(how, was)
		} else if p.Process != h.Boot && !p.Process.IsZero() {
			return // another process is there by now
		}
		p.State, p.endedFrom, p.EndSeenAt = how, h.Boot, time.Now()
		if how != was {
			e.signalLease()
		}
	})
}

// recordStart notes the process that a node is now. A guard's word about it stands: what
// came before that word may be read after it. It is called with mu held.
func (e *Elector) recordStart(h transport.Hello) {
	id := h.Node.String()
	p := e.peers[id]
	p.rank, p.Process = Rank{h.Witness, int(h.Priority)}, h.Boot
	if p.State != processRunning && (p.endedFrom != h.Boot || p.State != AddressFree) {
		p.State = processRunning
		e.signalLease()
	}
	e.peers[id] = p
}
