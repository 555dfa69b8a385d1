package election

import (
	"time"

	"github.com/hashicorp/raft"
)

// await blocks until remaining, which is called with mu held, returns no more time to wait. It
// calls remaining again when that time has passed or voteRuleChanged fires. It returns false if
// most has elapsed or down is closed.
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

// awaitVoteAllowed waits until this node may vote, and reports whether it may. It gives up when the
// request is so old that it could depose a later leader.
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

// onVoteRefused records that raft refused a vote. Usually this node has received a log entry since
// it said yes to the poll, so it should now run itself.
func (e *Elector) onVoteRefused() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.State.clearPromise()
	e.WakeLoop()
}

// signalVoteRule makes all waiters re-evaluate the vote rule. It is called with mu held.
func (e *Elector) signalVoteRule() {
	e.voteRuleChanged.Send()
	e.WakeLoop()
}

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
	answer := make(chan raft.RPCResponse, 1)
	if !t.deliver(raft.RPC{Command: rpc.Command, RespChan: answer}) {
		rpc.Respond(nil, raft.ErrTransportShutdown)
		return
	}
	select {
	case a := <-answer:
		switch v := a.Response.(type) {
		case *raft.RequestPreVoteResponse:
			v.Granted = v.Granted && t.elector.confirmPreVote(candidate)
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
