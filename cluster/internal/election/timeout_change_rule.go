package election

import (
	"cmp"
	"time"

	"pen/cluster/internal/ident"
)

// Timing is a node's current heartbeat timeout. It is part of each of the node's reports; the hello
// carries the timeout with which its process started.
type Timing struct {
	Change    uint64        `json:"n"` // numbers a process's heartbeat timeouts, from 1
	Heartbeat time.Duration `json:"heartbeat_ns"`
	// Raft is the timeout with which the node's raft instance started; its timers derive from it.
	Raft time.Duration `json:"raft_ns"`
}

// peerTimeout is a peer's heartbeat timeout, and how it became known.
type peerTimeout struct {
	hb      time.Duration // zero: unknown
	process ident.ID      // boot id of the process that reported the timeout; zero: known from a hello
	change  uint64
	raft    time.Duration

	// longerSince is when this node learned of the last increase of the peer's timeout. The longer
	// timeout applies only to requests sent after that; peerTimeout.before applies to earlier requests.
	longerSince time.Time
	before      time.Duration
}

// knownTimeouts is the range of this node's timeouts that a peer may be assuming: the timeout that the
// peer last confirmed, and all timeouts reported since.
type knownTimeouts struct {
	// process is the boot id of the peer's process that confirmed this node's timeout. Another process
	// of the peer may assume any past timeout of this node.
	process         ident.ID
	least, greatest time.Duration
}

func (k *knownTimeouts) add(hb time.Duration) {
	k.least, k.greatest = min(k.least, hb), max(k.greatest, hb)
}

// setTimeout changes this node's timeout. Peers learn it from the next report.
func (s *State) setTimeout(hb time.Duration) {
	if hb == s.HB {
		return
	}
	s.HB, s.change = hb, s.change+1
	s.ownTimeouts.add(hb)
	for _, p := range s.peers {
		if p.confirmed != nil {
			p.confirmed.add(hb)
		}
	}
}

// recordConfirmation records that a peer process has accepted this node's current timeout. It ignores a
// confirmation with another change number.
func (s *State) recordConfirmation(id string, process ident.ID, change uint64) {
	if change == s.change {
		s.updatePeer(id, func(p *Peer) { p.confirmed = &knownTimeouts{process, s.HB, s.HB} })
	}
}

// dropStaleConfirmation forgets a confirmation that came from an earlier process of the node.
func (s *State) dropStaleConfirmation(id string, process ident.ID) {
	if c := s.peers[id].confirmed; c != nil && c.process != process {
		s.updatePeer(id, func(p *Peer) { p.confirmed = nil })
	}
}

// timeoutsKnownTo returns the range of this node's timeouts that the peer may be assuming.
func (s *State) timeoutsKnownTo(id string) *knownTimeouts {
	if k := s.peers[id].confirmed; k != nil {
		return k
	}
	return &s.ownTimeouts
}

// promiseTo returns how long this node must not vote after acknowledging a request from leader: the
// longest timeout that the leader may be assuming for it.
func (s *State) promiseTo(leader string) time.Duration { return s.timeoutsKnownTo(leader).greatest }

// pairTimeout returns the timeout for fallback decisions in a two-node cluster. The holder uses the
// shortest timeout that either node may assume; the node that would take over uses the longer of the
// two nodes' current timeouts.
func (s *State) pairTimeout(other string, holds bool) time.Duration {
	if holds {
		return min(s.timeoutsKnownTo(other).least, s.timeoutOf(other))
	}
	return max(s.HB, s.timeoutOf(other))
}

// recordTiming notes the timeout in a report, and reports whether it is the latest one.
func (s *State) recordTiming(now time.Time, id string, process ident.ID, t Timing) bool {
	if was := s.peers[id].timeout; was.process == process && t.Change < was.change {
		return false
	}
	s.recordTimeout(now, id, process, t)
	return true
}

// recordHello notes the timeout in a hello. It does not replace a timeout that the same process has
// sent in a report, which is newer.
func (s *State) recordHello(now time.Time, id string, process ident.ID, hb time.Duration) {
	if was := s.peers[id].timeout; was.process.IsZero() || was.process != process {
		s.recordTimeout(now, id, ident.ID{}, Timing{Heartbeat: hb, Raft: hb})
	}
}

// recordTimeout records a peer's timeout. An increase applies only to requests sent from now on:
// the peer's earlier acknowledgements promised only the shorter timeout.
func (s *State) recordTimeout(now time.Time, id string, process ident.ID, t Timing) {
	s.updatePeer(id, func(p *Peer) {
		k := &p.timeout
		if was := k.hb; was > 0 && t.Heartbeat > was {
			if now.Before(k.longerSince.Add(s.leaseLength(was))) {
				was = min(was, k.before) // an acknowledgement from before the timeout's last increase may still count
			}
			k.longerSince = now
			k.before = was
		}
		k.hb = t.Heartbeat
		k.process = process
		k.change = t.Change
		k.raft = t.Raft
	})
}

// ackTimeout returns the peer's heartbeat timeout that applies to its acknowledgement of a request
// sent at sent: the old, shorter one if the request predates an increase.
func (s *State) ackTimeout(now time.Time, id string, sent time.Time) time.Duration {
	hb, reported := s.timeoutOf(id), s.peers[id].timeout
	if sent.Before(reported.longerSince) && now.Before(sent.Add(s.leaseLength(hb))) {
		return min(hb, reported.before)
	}
	return hb
}

// timeoutOf returns a peer's heartbeat timeout, or this node's while that is unknown.
func (s *State) timeoutOf(id string) time.Duration { return cmp.Or(s.peers[id].timeout.hb, s.HB) }

// MinTimeout is the shortest heartbeat timeout: below it, scheduler pauses would cause elections.
const MinTimeout = 100 * time.Millisecond

// shortestTimeout returns the timeout that determines the heartbeat interval: the shortest among the
// voters' own timeouts and those of the other voters' raft instances, but at least MinTimeout.
func (s *State) shortestTimeout(voters []string) time.Duration {
	hb := s.HB
	for _, id := range voters {
		hb = min(hb, s.timeoutOf(id))
		if raft := s.peers[id].timeout.raft; raft > 0 {
			hb = min(hb, raft)
		}
	}
	return max(hb, MinTimeout)
}
