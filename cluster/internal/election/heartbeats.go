package election

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"pen/internal/ticks"
)

// heartbeatSender sends a leader's heartbeats: to all followers at the same moment, since a
// process that wakes up costs more than what it does then. Raft has a timer for each
// follower, and asks for one heartbeat after the other. It gets an answer when there is
// one, and the heartbeats go on meanwhile.
type heartbeatSender struct {
	raft     time.Duration        // the timeout of this life of raft, by which raft asks
	shortest func() time.Duration // the shortest timeout for which heartbeats have to suffice
	timeout  func() time.Duration // of this node now
	ask      func(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
	isLeader func(term uint64) bool // this node still does
	voters   func() int             // this node, too
	down     <-chan struct{}
	inFlight sync.WaitGroup

	mu    sync.Mutex // guards what follows
	to    map[raft.ServerID]*heartbeatTarget
	next  *time.Timer // calls beat
	idle  bool        // there is nobody to send to, and next does not run
	over  bool
	count int // of heartbeats
}

const (
	// HeartbeatsPerTimeout are the heartbeats in a heartbeat timeout, which is two leases. One may get
	// lost in each lease.
	HeartbeatsPerTimeout = 5
	// maxUnanswered is how many heartbeats to a follower may be without an answer. The next
	// one takes another connection: what is late on the first does not hold it up.
	maxUnanswered = 2
)

func newHeartbeatSender(hb time.Duration, down <-chan struct{}) *heartbeatSender {
	h := &heartbeatSender{raft: hb, shortest: func() time.Duration { return hb }, timeout: func() time.Duration { return hb }, down: down, to: map[raft.ServerID]*heartbeatTarget{}, idle: true}
	h.next = time.AfterFunc(time.Hour, h.beat)
	h.next.Stop()
	return h
}

// period is the time from one heartbeat to the next.
func (h *heartbeatSender) period() time.Duration { return h.shortest() / HeartbeatsPerTimeout }

// heartbeatTarget is a follower that gets heartbeats.
type heartbeatTarget struct {
	id      raft.ServerID
	at      raft.ServerAddress
	request raft.AppendEntriesRequest
	until   time.Time                  // raft may come again by then
	sent    int                        // and not answered
	newest  time.Time                  // when the newest one that has an answer was sent
	answer  raft.AppendEntriesResponse // to that one
	waiting []raftCall
}

// raftCall is a call of raft's.
type raftCall struct {
	after time.Time // only what was sent after that is an answer
	done  chan heartbeatReply
}

type heartbeatReply struct {
	response raft.AppendEntriesResponse
	err      error
}

var errNotLeader = errors.New("this node does not lead any more")

// heartbeat is one heartbeat as raft sees it. It takes a few of ours: raft only has to know
// now and then that there is a quorum.
func (h *heartbeatSender) heartbeat(id raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, p *raft.AppendEntriesResponse) error {
	now := time.Now()
	w := raftCall{after: now.Add(h.period()), done: make(chan heartbeatReply, 1)}
	h.mu.Lock()
	f := h.to[id]
	if f == nil {
		f = &heartbeatTarget{id: id}
		h.to[id] = f
	}
	if h.idle && !h.over {
		h.idle = false
		h.next.Reset(0)
	}
	f.at, f.request, f.until = at, *q, now.Add(2*h.raft)
	f.waiting = append(f.waiting, w)
	h.mu.Unlock()
	var late <-chan time.Time // nil: raft here is as patient as this node
	if h.timeout() > h.raft {
		timer := time.NewTimer(h.raft / 2)
		defer timer.Stop()
		late = timer.C
	}
	for {
		select {
		case a := <-w.done:
			*p = a.response
			return a.err
		case <-late:
			if answer, ok := h.lastAnswer(f, w, q.Term); ok {
				*p = answer
				return nil
			}
			late = nil
		case <-h.down:
			return raft.ErrTransportShutdown
		}
	}
}

// lastAnswer gives raft the last answer once more. Raft's leader steps down when it has had none for
// LeaderLeaseTimeout, which stays what it was when the timeout of this node becomes longer. So raft hears of the silence
// when it has lasted for as long as it would with the timers of now.
func (h *heartbeatSender) lastAnswer(f *heartbeatTarget, w raftCall, term uint64) (raft.AppendEntriesResponse, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if f.answer.Term != term || time.Since(f.newest) > h.timeout()*3/2 {
		return raft.AppendEntriesResponse{}, false
	}
	f.waiting = slices.DeleteFunc(f.waiting, func(o raftCall) bool { return o.done == w.done })
	return f.answer, true
}

// beat sends what is due.
func (h *heartbeatSender) beat() {
	now := time.Now()
	h.mu.Lock()
	if h.over {
		h.mu.Unlock()
		return
	}
	all := h.nextTargets(now)
	if h.idle = len(h.to) == 0; !h.idle {
		h.next.Reset(ticks.Until(h.period()))
	}
	h.inFlight.Add(len(all))
	h.mu.Unlock()
	for i, f := range all {
		if i < len(all)-1 {
			go h.send(f, now)
			continue
		}
		h.send(f, now) // here, which wakes nobody else
	}
}

// nextTargets are the followers that get a heartbeat now. It is called with mu held.
//
// A quorum needs the answers of half of the others. While all of them answer, one half
// gets every other heartbeat, and the other half those between: the lease moves on as
// often, and of two that notice the silence of a leader one has just heard it.
func (h *heartbeatSender) nextTargets(now time.Time) (all []*heartbeatTarget) {
	h.count++
	others := h.voters() - 1
	steady := others > 0 && others%2 == 0 && len(h.to) == others
	for _, f := range h.to {
		steady = steady && f.sent == 0 && !f.newest.IsZero()
	}
	turn := h.count
	for _, id := range slices.Sorted(maps.Keys(h.to)) {
		f := h.to[id]
		turn++
		switch {
		case !h.isLeader(f.request.Term):
			f.finish(errNotLeader)
			delete(h.to, id)
		case now.After(f.until) && len(f.waiting) == 0: // raft has stopped, or waits after an error
			if f.sent == 0 {
				delete(h.to, id)
			}
		case steady && turn%2 == 0:
		case f.sent < maxUnanswered:
			f.sent++
			all = append(all, f)
		}
	}
	return all
}

// send is one heartbeat and its answer.
func (h *heartbeatSender) send(f *heartbeatTarget, now time.Time) {
	defer h.inFlight.Done()
	h.mu.Lock()
	q, at := f.request, f.at
	h.mu.Unlock()
	var p raft.AppendEntriesResponse
	h.answered(f, now, &p, h.ask(f.id, at, &q, &p))
}

// close ends the heartbeats. The transport has closed its connections before.
func (h *heartbeatSender) close() {
	h.mu.Lock()
	h.over = true
	h.next.Stop()
	h.mu.Unlock()
	h.inFlight.Wait()
}

// answered tells raft what it waits for. An error counts if nothing has succeeded since.
func (h *heartbeatSender) answered(f *heartbeatTarget, sent time.Time, p *raft.AppendEntriesResponse, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f.sent--
	if err != nil {
		if f.newest.Before(sent) {
			f.finish(err)
			f.until = time.Time{} // raft's pause after an error counts for us, too
		}
		return
	}
	if sent.After(f.newest) {
		f.newest, f.answer = sent, *p
	}
	rest := f.waiting[:0]
	for _, w := range f.waiting {
		if sent.Before(w.after) {
			rest = append(rest, w)
			continue
		}
		w.done <- heartbeatReply{response: *p}
		f.until = time.Now().Add(h.raft)
	}
	f.waiting = rest
}

// finish ends all calls of raft's for a follower. It is called with mu held.
func (h *heartbeatTarget) finish(err error) {
	for _, w := range h.waiting {
		w.done <- heartbeatReply{err: err}
	}
	h.waiting = nil
}
