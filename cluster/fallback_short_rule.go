package cluster

import "time"

// With the shortest heartbeat timeout, a follower takes over sooner from a leader that has just fallen
// silent. In return the leader keeps the address for a shorter time without new evidence, but only for
// as long as the follower may rely on that. DESIGN.md has the proof.
const (
	// FallbackShortSilence replaces FallbackSilence for a follower whose leader has just fallen
	// silent, see mayWaitShort.
	FallbackShortSilence = 330 * time.Millisecond
	shortMargin          = 100 * time.Millisecond
	shortHoldTime        = FallbackShortSilence - shortMargin
	// shortPromise is for how long, at least, after answering its follower's message a leader limits
	// its hold time in fallback to shortHoldTime. The time covers one reportInterval plus the takeover
	// by the follower.
	shortPromise = time.Second
)

// HoldLimit is FallbackHoldTime, or less while the peer may take over after FallbackShortSilence.
func (e PeerEvidence) HoldLimit(hb time.Duration) time.Duration {
	if hb == MinHeartbeat && !e.Follows && !e.ProcessEnded && e.Silence < shortPromise+shortMargin {
		return shortHoldTime
	}
	return FallbackHoldTime(hb)
}

// hasPromise reports whether the peer can be relied on now to hold the address for no longer than
// shortHoldTime without new evidence.
func (e PeerEvidence) hasPromise(hb time.Duration) bool {
	return hb == MinHeartbeat && e.Follows && e.ProcessHasReported && e.HearsUs && e.HearsUsAge < shortPromise
}

// mayWaitShort reports whether FallbackShortSilence is enough for a takeover. An equally short break in
// this node's own link could hide a live holder, so the gateway must have answered every request since
// the probes for the address began.
func (e Evidence) mayWaitShort(hb time.Duration) bool {
	return e.hasPromise(hb) && e.LosslessFor >= e.Silence-hb
}

// gatewayOverdue reports whether the gateway's reply is overdue during the short wait before a
// takeover, so that the probes for the address must pause. A node that receives nothing thus stops
// before its third probe, to which the holder would yield.
func (e Evidence) gatewayOverdue(hb time.Duration) bool {
	return e.hasPromise(hb) && (!e.Answers || e.Age >= shortHoldTime)
}
