package election

import "time"

// A leader counts as dead when it has been silent for the heartbeat timeout, or sooner if its
// process is known to be gone. The poll that follows, and starts the election, is in poll.go.

const rankDelay = 15 * time.Millisecond // each better-ranked voter, except the silent leader, delays this node's poll by this much

// onLeaderDeath records that a node's process is gone; it matters only if that is the leader.
func (s *State) onLeaderDeath(from string) {
	if from != s.leader || s.leaderTerm == 0 || s.deadTerm >= s.leaderTerm {
		return
	}
	s.deadTerm = s.leaderTerm
	s.silenceStart = earlier(s.silenceStart, s.leaseUntil.Add(-s.HB))
}

// nextPollTime returns when this node should poll the voters, given the number of better-ranked
// voters.
func (s *State) nextPollTime(before int) time.Time {
	at := s.silenceStart.Add(s.HB + time.Duration(before)*rankDelay)
	return later(later(at, s.voteAllowedAt()), later(s.promisedUntil, s.pollAfter))
}

// beginPoll records that a poll is in progress.
func (s *State) beginPoll() { s.polling = true }

// endPoll ends the poll and reports whether to become a candidate now.
func (s *State) endPoll(now time.Time, yes bool) bool {
	s.polling = false
	// Check the election timer again: the leader may have been heard during the poll.
	earliest := later(later(s.silenceStart.Add(s.HB), s.voteAllowedAt()), s.promisedUntil)
	if yes && !now.Before(earliest) && s.preVotes.tryCandidacy(now, false) {
		s.silenceStart = now
		return true
	}
	// Back off with pollAfter, not with promisedUntil, which also makes this node refuse polls.
	// Otherwise two nodes that back off would refuse each other's polls until raft's own timer fired.
	s.pollAfter = now.Add(PromiseTime / 2)
	return false
}

// restartTimer restarts the election timer: a vote was granted, or this node leads.
func (s *State) restartTimer(now time.Time) { s.silenceStart = now }
