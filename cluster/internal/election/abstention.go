package election

import "time"

// A node of a pair abstains when it promises the other not to enter fallback for some time. The other
// node may then enter fallback although it still hears the abstaining node. cluster/DESIGN.md has the
// proof.

// Abstain promises the other node of a pair that this node will not enter fallback for the given time.
// It reports whether the promise could be made.
func (e *Elector) Abstain(length time.Duration) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.State.abstain(time.Now(), length)
}

// abstain records a promise not to enter fallback for length, and reports whether it could. It refuses
// while this node is in fallback, or either node may have a lease.
func (s *State) abstain(now time.Time, length time.Duration) bool {
	if s.inFallback || now.Before(s.ownLease.Until) || s.otherMayHaveLease(now) {
		return false
	}
	s.abstainsUntil = later(s.abstainsUntil, now.Add(length))
	return true
}

// Abstention is a peer's promise not to enter fallback for some time.
type Abstention struct {
	Asked  time.Time // send time of the report that the peer answered with the promise
	Length time.Duration
}

// canRelyOn reports whether a peer's promise not to enter fallback still shows that the peer holds
// nothing. Half of the promised time is the allowance for clock rates. The promise is void if either
// node may have had a lease since it was requested, because a node with a lease can keep the address in
// fallback.
func (s *State) canRelyOn(now time.Time, a Abstention) bool {
	return now.Before(a.Asked.Add(a.Length/2)) &&
		s.lastContact.Before(a.Asked) &&
		s.ownLease.Until.Before(a.Asked)
}
