package cluster

import (
	"cmp"
	"fmt"
	"time"
)

// Two nodes have no majority when one of them is gone. Fallback decides then by
// evidence; DESIGN.md tells what that is worth. What is here is pure: no clock, no
// I/O. Node.PeerEvidence gathers what the cluster knows, the caller what the network
// shows.

// Holding is by what right a node has the address.
type Holding uint8

// The rights.
const (
	HoldsNot        Holding = iota
	HoldsQuorum             // it has a lease
	HoldsIncumbent          // it had one when the quorum vanished, and has held since
	HoldsChallenger         // it took the address from nobody: a challenger
)

// Evidence is what a node knows when it decides without a quorum.
type Evidence struct {
	Holds    Holding
	Eligible bool
	Carrier  bool // the interfaces of the address have one
	Gateway
	Claimed bool // somebody else has claimed the address on its segment since the other node fell silent
	// Free tells that the address was asked for again and again, as long as Decide
	// wants it, and that nobody has answered.
	Free bool
	// RepliesUnheard tells that another machine asks for the address again and again: it
	// does not hear that this node answers, and will take it.
	RepliesUnheard bool
	// RunningFor is for how long this process has run without a pause. What waits to be
	// read after one is not known yet.
	RunningFor time.Duration

	PeerEvidence
}

// Gateway is what a node has heard of the machine that it asks whether it is on the
// network.
type Gateway struct {
	Name        string        // what is asked, or why nothing is
	Answers     bool          // it has answered
	Age         time.Duration // of the last answer
	SteadyFor   time.Duration // for how long it has answered without a break
	NotRequired bool          // nobody is asked, and that counts as an answer
	NoRouter    bool          // there is no router to ask, only neighbours
}

// PeerEvidence is what a node knows of the other one.
type PeerEvidence struct {
	Pair          bool            // there are two voters, this node is one of them
	Leader        bool            // another node leads
	Silence       time.Duration   // since the other was heard on any path; since the start if never
	Path          string          // the path on which it was heard last; empty: never since the start
	Outranks      bool            // the other comes before this node: priority, then the lower id
	NeedsVote     bool            // the other needs this node's vote to lead, and knows more
	Fallback      *FallbackStatus // what the other says of itself while it holds without a quorum
	HasLease      bool            // the other says that it has a lease
	ReleasesEarly bool            // the other lets go as early as this version does, see FallbackSilence
	// ProcessEnded tells that its process has ended: that is a proof and no silence.
	ProcessEnded    bool
	ProcessEndedAge time.Duration // since that was last seen
	AddressFree     bool          // its guard has said that nothing there answers for the address any more
	MayHaveLease    bool          // a lease of the other may still stand
	// HearsUs tells that the other has answered something that this node has said, so
	// it does not take the address for silence before that is long ago.
	HearsUs    bool
	HearsUsAge time.Duration // since that was said
}

// FallbackStatus is what a node says of itself while it holds without a quorum. The zero
// value says nothing.
type FallbackStatus struct {
	Since     time.Time
	Term      uint64 // the last that it knew
	Incumbent bool
	Gateway   bool // its gateway answers
}

// How long a challenger waits where it has no proof.
const (
	// FallbackSilence is how long the other must have been silent: three heartbeat
	// timeouts if that is more. Who holds the address without a quorum may do so for
	// fallbackMargin less after the last answer of its gateway.
	FallbackSilence = 700 * time.Millisecond
	fallbackMargin  = 200 * time.Millisecond

	// The long wait is for what gives no evidence: an earlier version, which holds for
	// longer, and a node that asks nobody whether it is on the network.
	fallbackNoEvidence = 3 * time.Second
	fallbackRankDelay  = time.Second      // more, where the other comes first
	fallbackNeverHeard = 30 * time.Second // where the other was never heard since the start
	// processEndValid is how long the end of the other's process counts for a holder that
	// does not see its gateway: a new process there waits for longer.
	processEndValid = 20 * time.Second
)

// The address is asked for three times, so often. A living kernel answers within a
// millisecond; on a busy network it may take ten.
const (
	probeCount          = 3
	probeIntervalExited = 10 * time.Millisecond
	probeIntervalSilent = 500 * time.Millisecond
)

// requiredSilence is how long a challenger waits, with evidence.
func requiredSilence(hb time.Duration) time.Duration { return max(FallbackSilence, 3*hb) }

// FallbackHoldTime is for how long a holder without a quorum may go by what it has
// seen last, an answer of the gateway as well as its own last look: less than any
// challenger waits.
func FallbackHoldTime(hb time.Duration) time.Duration { return requiredSilence(hb) - fallbackMargin }

// Action is what to do.
type Action uint8

// The acts.
const (
	ActWait    Action = iota // stand by
	ActProbe                 // all but the probes for the address say that it may be taken
	ActTake                  // take the address
	ActKeep                  // go on; with a lease: go on if it ends
	ActRelease               // let go, at once
)

func (a Action) String() string {
	return [...]string{"wait", "probe", "take", "keep", "release"}[a]
}

// Decision is what follows from evidence, and why.
type Decision struct {
	Act Action
	Why string
	// ProbeInterval is how often to ask for the address, with ActProbe.
	ProbeInterval time.Duration
	// HoldTime is how long the right lasts if nothing more is seen, with ActKeep and ActTake.
	HoldTime time.Duration
}

func waitDecision(why string) Decision { return Decision{Act: ActWait, Why: why} }

// Decide says what a node does that may hold without a quorum. hb is the
// heartbeat timeout, see Node.FallbackTimeout.
func Decide(e Evidence, hb time.Duration) Decision {
	if e.Holds == HoldsNot {
		return e.decideTakeover(hb)
	}
	no := func(why string) Decision { return Decision{Act: ActRelease, Why: why} }
	lasts := e.holdTime(hb)
	keep := func(why string) Decision { return Decision{Act: ActKeep, Why: why, HoldTime: lasts} }
	switch {
	case !e.Pair:
		return no("these are not two voters")
	case e.Leader:
		return no("another node leads")
	case !e.Eligible:
		return no("this node is not eligible")
	case !e.Carrier:
		return no("no carrier")
	case lasts <= 0:
		return no("no answer of " + e.Name)
	case e.Holds == HoldsQuorum:
		if e.Claimed {
			return no("another machine claims the address")
		}
		return keep("it has a lease")
	case e.HasLease:
		return no("the other node has a lease")
	case e.Fallback != nil && !e.keepsAddress(*e.Fallback, hb):
		return no("the other node holds the address, too, and comes first")
	case e.NeedsVote:
		return no("the other node is back and knows more: it has to lead")
	case e.Fallback == nil && e.Claimed && e.Holds == HoldsChallenger:
		return no("another machine claims the address")
	case e.Fallback == nil && e.RepliesUnheard && !e.ProcessEnded:
		return no("another machine does not hear that this node has the address, and takes it")
	case e.ProcessEnded:
		return keep("the process of the other node has ended")
	}
	return keep(cmp.Or(e.heardText(hb), "the other node is silent"))
}

// holdTime is for how long a node may hold by what it has seen: nobody else can have the
// address for so long. Where the other's process has ended, or has just answered, no
// gateway is needed for that.
func (e Evidence) holdTime(hb time.Duration) (most time.Duration) {
	right := FallbackHoldTime(hb)
	if e.NotRequired || e.ProcessEnded && (e.NoRouter || e.ProcessEndedAge < processEndValid) {
		return right
	}
	if e.Answers {
		most = right - e.Age
	}
	if e.HearsUs {
		most = max(most, right-e.HearsUsAge)
	}
	return most
}

// challengeTiming is how a challenger without a proof waits: for how long the other must have
// been silent, from when on the address is asked for meanwhile, and how often.
func (e Evidence) challengeTiming(hb time.Duration) (silence, begin, every time.Duration) {
	silence, begin = requiredSilence(hb), hb
	every = (silence - begin) / probeCount
	long := e.NotRequired || !e.ReleasesEarly
	if long {
		silence, every = max(fallbackNoEvidence, 3*hb), probeIntervalSilent
		begin = silence
	}
	if e.Path == "" {
		silence, begin = fallbackNeverHeard, fallbackNeverHeard
	}
	if e.Outranks && (long || e.Path == "") {
		silence, begin = silence+fallbackRankDelay, begin+fallbackRankDelay
	}
	return silence, begin, every
}

// decideTakeover is for a node that does not hold the address.
func (e Evidence) decideTakeover(hb time.Duration) Decision {
	silence, begin, every := e.challengeTiming(hb)
	switch {
	case !e.Pair:
		return waitDecision("these are not two voters")
	case e.ProcessEnded && e.holdTime(hb) > 0:
		return e.decideAfterExit(hb)
	case e.Silence < begin && e.Leader:
		return waitDecision("there is a leader")
	case e.Silence < begin && e.Path == "":
		return waitDecision(fmt.Sprintf("the other node was never heard since the start; waiting for it, %v", silence))
	case e.Silence < begin:
		return waitDecision(cmp.Or(e.heardText(hb), fmt.Sprintf("the other node has not been silent for %v", silence)))
	case e.RunningFor < hb:
		return waitDecision("this process did not run for a moment")
	case !e.Eligible:
		return waitDecision("this node is not eligible")
	case !e.Carrier:
		return waitDecision("no carrier")
	case e.holdTime(hb) <= 0:
		return waitDecision("no answer of " + e.Name + ": this node may be the one that is cut off")
	case e.Claimed:
		return waitDecision("another machine claims the address")
	case !e.NotRequired && e.SteadyFor < FallbackHoldTime(hb):
		return waitDecision(e.Name + " has not answered for long enough")
	case !e.Free || e.Silence < silence:
		return Decision{Act: ActProbe, Why: "asking whether anybody has the address", ProbeInterval: every}
	}
	return Decision{Act: ActTake, Why: fmt.Sprintf("the other node is silent, %s answers, and nobody has the address", e.Name), HoldTime: e.holdTime(hb)}
}

// decideAfterExit is for a node whose other one has ended. The guard's word binds for ever.
// Without it only a closed port is seen: the kernel there answers until the lease is
// over, and a packet filter that refuses connections looks the same. So the address
// is asked for, in a few milliseconds.
func (e Evidence) decideAfterExit(hb time.Duration) Decision {
	switch {
	case !e.Eligible:
		return waitDecision("the process of the other node has ended, and this node is not eligible")
	case !e.Carrier:
		return waitDecision("no carrier")
	case e.AddressFree:
		return Decision{Act: ActTake, Why: "the process of the other node has ended, and the address is free", HoldTime: e.holdTime(hb)}
	case e.MayHaveLease:
		return waitDecision("the process of the other node has ended; waiting for the end of its lease")
	case e.Claimed:
		return waitDecision("the other node's port is closed, and another machine claims the address")
	case !e.Free:
		return Decision{Act: ActProbe, Why: "asking whether anybody has the address", ProbeInterval: probeIntervalExited}
	}
	return Decision{Act: ActTake, Why: "the process of the other node has ended, and nobody has the address", HoldTime: e.holdTime(hb)}
}

func (e Evidence) heardText(hb time.Duration) string {
	if e.Path == "" || e.Silence > 2*hb {
		return ""
	}
	return "the other node is heard by " + e.Path
}

// keepsAddress reports whether this node keeps the address where both hold it. Both come to the
// same end.
func (e Evidence) keepsAddress(rival FallbackStatus, hb time.Duration) bool {
	incumbent := e.Holds == HoldsIncumbent
	switch {
	case e.SeesGateway(hb) != rival.Gateway:
		return e.SeesGateway(hb)
	case incumbent != rival.Incumbent:
		return incumbent
	}
	return !e.Outranks
}

// SeesGateway reports whether the gateway answers, or need not.
func (e Evidence) SeesGateway(hb time.Duration) bool {
	return e.NotRequired || e.Answers && e.Age < FallbackHoldTime(hb)
}
