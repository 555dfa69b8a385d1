package election

import (
	"maps"
	"time"

	"pen/cluster/internal/transport"
)

// Timeout is the own heartbeat timeout.
func (e *Elector) Timeout() time.Duration { return time.Duration(e.hb.Load()) }

// SetTimeout changes it. What that means for votes and leases is in timeout_rule.go.
func (e *Elector) SetTimeout(hb time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.State.setTimeout(hb)
	e.hb.Store(int64(hb))
	e.signalVoteRule()
}

// Continue makes this elector go on with what the one before it in this process has told of its timeout, and with what
// that one was told: the others take its word for what this process counts with.
func (e *Elector) Continue(before *Elector) {
	before.mu.Lock()
	was := before.State
	change, known, timeouts, told := was.change, was.ownTimeouts, maps.Clone(was.timeouts), maps.Clone(was.told)
	before.mu.Unlock()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.State.change = change + 1
	e.State.ownTimeouts.add(known.least)
	e.State.ownTimeouts.add(known.greatest)
	e.State.timeouts, e.State.told = timeouts, told
}

// Timing is what the next report says of it.
func (e *Elector) Timing() *Timing {
	e.mu.Lock()
	defer e.mu.Unlock()
	return &Timing{Change: e.State.change, Heartbeat: e.State.HB, Raft: e.raftHB}
}

// RecordTiming notes what another node has reported, and reports whether this node counts with no
// longer timeout of that one from now on.
func (e *Elector) RecordTiming(from transport.Hello, t Timing) bool {
	if min(t.Heartbeat, t.Raft) <= 0 || max(t.Heartbeat, t.Raft) > time.Hour {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.State.recordTiming(time.Now(), from.Node.String(), from.Boot, t)
}

// RecordConfirmation notes that another node has taken over what this one has reported.
func (e *Elector) RecordConfirmation(from transport.Hello, t Timing) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.State.recordConfirmation(from.Node.String(), from.Boot, t.Change)
}

// PairTimeout is the timeout by which this node decides without a quorum, where the other of two has that id.
func (e *Elector) PairTimeout(other string, holds bool) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.State.pairTimeout(other, holds)
}

// KnowsTimeout reports whether another node counts with no longer timeout than this one has now.
func (e *Elector) KnowsTimeout(id string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return id == e.id || e.State.knownTo(id).greatest <= e.State.HB
}
