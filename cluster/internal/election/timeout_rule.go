package election

import (
	"time"

	"pen/cluster/internal/ident"
)

// Timing is the heartbeat timeout that a node has now. It goes with each of its reports, as its hello has
// the one with which its process began.
type Timing struct {
	Change    uint64        `json:"n"` // grows with each change in a process; the first is 1
	Heartbeat time.Duration `json:"heartbeat_ns"`
	// Raft is the timeout with which raft's life there began. Its own timers follow from it.
	Raft time.Duration `json:"raft_ns"`
}

// peerTimeout is what another node has said of its timeout.
type peerTimeout struct {
	process ident.ID // that has said it in a report; zero: there is only a hello
	change  uint64
	raft    time.Duration

	// A longer timeout than before counts for what was sent after it was told.
	longerSince time.Time
	before      time.Duration
}

// knownTimeouts are those of this node with which another may count: what it has confirmed last, and what was
// told since.
type knownTimeouts struct {
	process         ident.ID // that has confirmed; another one knows what this process had at any time
	least, greatest time.Duration
}

func (k *knownTimeouts) add(hb time.Duration) {
	k.least, k.greatest = min(k.least, hb), max(k.greatest, hb)
}

// setTimeout changes the own timeout. The next report tells the others.
func (e *State) setTimeout(hb time.Duration) {
	if hb == e.HB {
		return
	}
	e.HB, e.change = hb, e.change+1
	e.ownTimeouts.add(hb)
	for _, k := range e.confirmed {
		k.add(hb)
	}
}

// recordConfirmation notes that a process counts with what it was told as that change.
func (e *State) recordConfirmation(id string, process ident.ID, change uint64) {
	if change == e.change {
		e.confirmed[id] = &knownTimeouts{process, e.HB, e.HB}
	}
}

// meetProcess forgets what an earlier process of a node has confirmed.
func (e *State) meetProcess(id string, process ident.ID) {
	if c, ok := e.confirmed[id]; ok && c.process != process {
		delete(e.confirmed, id)
	}
}

// knownTo are the own timeouts with which another node may count.
func (e *State) knownTo(id string) *knownTimeouts {
	if k := e.confirmed[id]; k != nil {
		return k
	}
	return &e.ownTimeouts
}

// promiseTo is for how long this voter lets no vote out after it has acknowledged something of that leader:
// the longest timeout with which that one may count.
func (e *State) promiseTo(leader string) time.Duration { return e.knownTo(leader).greatest }

// pairTimeout is the timeout by which a node of two decides without a quorum. Who holds goes by the shortest
// that either may count with, who would take the address by the longest.
func (e *State) pairTimeout(other string, holds bool) time.Duration {
	if holds {
		return min(e.knownTo(other).least, e.timeoutOf(other))
	}
	return max(e.HB, e.timeoutOf(other))
}

// recordTiming notes the timeout in a report, and reports whether it is the latest one.
func (e *State) recordTiming(now time.Time, id string, process ident.ID, t Timing) bool {
	told := e.told[id]
	if told.process == process && t.Change < told.change {
		return false
	}
	e.recordTimeout(now, id, t.Heartbeat)
	told = e.told[id]
	told.process, told.change, told.raft = process, t.Change, t.Raft
	e.told[id] = told
	return true
}

// recordHello notes the timeout in a hello. What the same process has reported is newer.
func (e *State) recordHello(now time.Time, id string, process ident.ID, hb time.Duration) {
	if told := e.told[id]; told.process.IsZero() || told.process != process {
		e.recordTimeout(now, id, hb)
		told = e.told[id]
		told.process, told.change, told.raft = ident.ID{}, 0, hb
		e.told[id] = told
	}
}

// recordTimeout notes the timeout of another node. A longer one counts only for what is sent from now on: what
// that node has acknowledged before was promised for the shorter one.
func (e *State) recordTimeout(now time.Time, id string, hb time.Duration) {
	was, known := e.timeouts[id]
	e.timeouts[id] = hb
	if !known || hb <= was {
		return
	}
	told := e.told[id]
	if now.Before(told.longerSince.Add(e.leaseOf(was))) {
		was = min(was, told.before) // something from before that one may still count
	}
	told.longerSince, told.before = now, was
	e.told[id] = told
}

// countsFor is the timeout for which an acknowledgement of something sent then counts.
func (e *State) countsFor(now time.Time, id string, sent time.Time) time.Duration {
	hb, told := e.timeoutOf(id), e.told[id]
	if sent.Before(told.longerSince) && now.Before(sent.Add(e.leaseOf(hb))) {
		return min(hb, told.before)
	}
	return hb
}

func (e *State) timeoutOf(id string) time.Duration {
	if t, ok := e.timeouts[id]; ok {
		return t
	}
	return e.HB
}

// MinTimeout is the shortest heartbeat timeout: below it, pauses of the scheduler are elections.
const MinTimeout = 100 * time.Millisecond

// shortestTimeout is what heartbeats have to suffice for: the shortest timeout of the voters, and of raft
// there.
func (e *State) shortestTimeout(voters []string) time.Duration {
	hb := e.HB
	for _, id := range voters {
		hb = min(hb, e.timeoutOf(id))
		if raft := e.told[id].raft; raft > 0 {
			hb = min(hb, raft)
		}
	}
	return max(hb, MinTimeout)
}
