package election

import (
	"time"

	"github.com/hashicorp/raft"
)

// PromiseTime is how long a yes to a poll or a pre-vote is binding.
const PromiseTime = 40 * time.Millisecond

// handleVote delays a vote or pre-vote request until this node may vote, and checks again before
// sending the reply: a heartbeat may have been acknowledged in between.
func (t *Transport) handleVote(rpc raft.RPC, candidate string) {
	term, index := candidateLogEntry(rpc.Command)
	if !t.elector.awaitFallbackEnd(term, index, t.stopped) || !t.elector.awaitVoteAllowed(t.stopped) {
		rpc.Respond(nil, errVoteTooEarly)
		return
	}
	t.elector.votesInRaft.Add(1)
	defer t.elector.votesInRaft.Add(-1)
	if q, ok := rpc.Command.(*raft.RequestVoteRequest); ok {
		// Without this flag raft refuses the vote while it remembers a leader, see
		// grantsDespiteLeader.
		q.LeadershipTransfer = true
	}
	answer := make(chan raft.RPCResponse, 1)
	if !t.deliver(raft.RPC{Command: rpc.Command, RespChan: answer}) {
		rpc.Respond(nil, raft.ErrTransportShutdown)
		return
	}
	select {
	case a := <-answer:
		switch v := a.Response.(type) {
		case *raft.RequestPreVoteResponse:
			q := rpc.Command.(*raft.RequestPreVoteRequest)
			v.Granted = (v.Granted || t.elector.grantsDespiteLeader(candidate, q)) && t.elector.confirmPreVote(candidate)
		case *raft.RequestVoteResponse:
			if !v.Granted {
				t.elector.onVoteRefused()
			} else if !t.elector.confirmVote() {
				a = raft.RPCResponse{Error: errVoteTooEarly}
			}
		}
		if a.Response == nil && a.Error == nil {
			a.Error = errVoteTooEarly
		}
		rpc.Respond(a.Response, a.Error)
	case <-t.stopped:
		rpc.Respond(nil, raft.ErrTransportShutdown)
	}
}

// voteAllowedAt returns the earliest time at which this node may vote, including for itself.
func (s *State) voteAllowedAt() time.Time {
	at := s.startedAt.Add(s.startupSilence)
	if s.ownLease.Term > s.releasedTerm {
		at = later(at, s.ownLease.Until)
	}
	if s.releasedTerm < s.leaderTerm {
		silent := s.silentUntil
		if s.deadTerm >= s.leaderTerm {
			silent = earlier(silent, s.leaseUntil)
		}
		if s.TestForgetful {
			silent = s.lastContact.Add(s.HB)
		}
		at = later(at, silent)
	}
	if s.TestNoVoteRule {
		return s.startedAt
	}
	return at
}

// answerPoll reports whether this voter says yes to a poll, and records the promise. better means
// that this node outranks the polling one.
func (s *State) answerPoll(now time.Time, to string, better bool) bool {
	switch {
	case s.inFallback, now.Before(s.voteAllowedAt()),
		s.promisedTo != to && now.Before(s.promisedUntil),
		s.polling && better:
		return false
	}
	s.promisedTo, s.promisedUntil, s.lastVote = to, now.Add(PromiseTime), now
	return true
}

// recordVote reports whether a vote may be sent, and if so records it.
func (s *State) recordVote(now time.Time) bool {
	if s.inFallback || now.Before(s.voteAllowedAt()) {
		return false
	}
	s.lastVote = now
	s.restartTimer(now)
	return true
}

// clearPromise cancels the last yes to a poll and the last pre-vote grant.
func (s *State) clearPromise() {
	s.promisedTo, s.promisedUntil, s.preVotes.grantedUntil = "", time.Time{}, time.Time{}
}

// maxLease returns the longest lease that a leader can derive from an acknowledgement, plus a margin
// for clock drift. promise is how long this node does not vote after the acknowledgement.
func (s *State) maxLease(promise time.Duration) time.Duration {
	return s.leaseLength(promise) + promise/40 + time.Millisecond
}

// onLeaderContact records a request from a leader and reports whether raft may answer it, which it
// may not during fallback. A request from a term older than raft's current one is not recorded,
// because raft will not acknowledge it.
func (s *State) onLeaderContact(now time.Time, from string, term, current uint64) bool {
	if s.inFallback {
		return false
	}
	if term < current {
		return true
	}
	if term > s.leaderTerm {
		s.clearPromise() // this node's yes to a poll or pre-vote was for an election that is now over
		s.silentUntil, s.leaseUntil = time.Time{}, time.Time{}
	}
	s.lastContact = now
	s.leaderTerm = term
	s.leader = from
	promise := s.promiseTo(from)
	s.silentUntil, s.leaseUntil = later(s.silentUntil, now.Add(promise)), later(s.leaseUntil, now.Add(s.maxLease(promise)))
	if term <= s.releasedTerm && s.maySucceed {
		return true // the old leader still sends, but has released the addresses of that term
	}
	s.silenceStart = now
	return true
}

// otherMayHaveLease reports whether another node may still have a valid lease.
func (s *State) otherMayHaveLease(now time.Time) bool {
	return s.leaderTerm > s.releasedTerm && now.Before(s.leaseUntil)
}

// await blocks until remaining, which is called with mu held, returns no more time to wait. It calls
// remaining again when that time has passed or voteRuleChanged fires. It returns false if down is
// closed, or if it wakes up and has already waited for the duration most.
func (e *Elector) await(down <-chan struct{}, most time.Duration, remaining func() time.Duration) bool {
	for start := time.Now(); ; {
		e.mu.Lock()
		wait, wake := remaining(), e.voteRuleChanged.Next()
		e.mu.Unlock()
		if wait <= 0 {
			return true
		}
		if time.Since(start) >= most {
			return false
		}
		timer := time.NewTimer(min(wait, most))
		select {
		case <-timer.C:
		case <-wake:
		case <-down:
			timer.Stop()
			return false
		}
		timer.Stop()
	}
}

// awaitVoteAllowed waits until this node may vote, and reports whether it may. It gives up when it
// finds that two heartbeat timeouts have passed: a late vote or request could depose a later leader.
func (e *Elector) awaitVoteAllowed(down <-chan struct{}) bool {
	return e.await(down, 2*e.Timeout(), func() time.Duration {
		wait := time.Until(e.State.voteAllowedAt())
		if wait > 0 {
			e.DelayedVotes.Add(1)
		}
		return wait
	})
}

// confirmVote reports whether a vote that raft has granted may still be sent.
func (e *Elector) confirmVote() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.State.recordVote(time.Now()) {
		e.DroppedVotes.Add(1)
		return false
	}
	return true
}

// onVoteRefused records that raft refused a vote. Usually this node has received a log entry since it
// said yes to the poll, so it should now stand for election itself.
func (e *Elector) onVoteRefused() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.State.clearPromise()
	e.WakeLoop()
}

// signalVoteRule makes the waiting goroutines check again when this node may vote. It is called with mu
// held.
func (e *Elector) signalVoteRule() {
	e.voteRuleChanged.Send()
	e.WakeLoop()
}

// candidateLogEntry returns the candidate's last log term and index from a vote or pre-vote
// request.
func candidateLogEntry(command any) (term, index uint64) {
	switch q := command.(type) {
	case *raft.RequestVoteRequest:
		return q.LastLogTerm, q.LastLogIndex
	case *raft.RequestPreVoteRequest:
		return q.LastLogTerm, q.LastLogIndex
	}
	return 0, 0
}
