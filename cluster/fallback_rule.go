package cluster

import (
	"cmp"
	"fmt"
	"time"
)

// A two-node cluster has no quorum when one node is gone. Fallback then decides from evidence whether
// the other node may be holding the address; DESIGN.md describes the guarantees. This file is pure: no
// clock, no I/O. Fallback.PeerEvidence gathers the evidence from the cluster, and the caller adds the
// evidence from the network.

// HoldBasis says whether a node holds the address, and on what basis.
type HoldBasis uint8

// The values of HoldBasis.
const (
	HoldsNothing    HoldBasis = iota
	HoldsQuorum               // the node has a lease from a quorum
	HoldsIncumbent            // fallback: the node had the lease when the quorum was lost, and kept the address
	HoldsChallenger           // fallback: the node took over the address without a quorum
)

// Evidence is what a node knows when it decides without a quorum.
type Evidence struct {
	Holds HoldBasis
	// Disabled is set when fallback is turned off: by `quorum_loss hold`, by a file that does not list
	// two peers, or by a learner that may have been given a vote.
	Disabled bool
	Eligible bool
	// Drained is set when an operator has drained this node. It then takes no address, but keeps an
	// address that it holds, because no other node could take it.
	Drained bool
	// Ordered is set when an operator has declared that the peer is off. That replaces the gateway and
	// the probes for the address, and overrides Disabled unless there is a learner.
	Ordered bool
	Carrier bool // at least one interface of the virtual addresses is up and has a carrier
	// SeparateLink is set when an interface of the virtual addresses does not carry the cluster's
	// traffic.
	SeparateLink bool
	Gateway
	Claimed bool // another machine has recently claimed the address, or probed for it with a lower MAC
	// ClaimExpiredFor is the time since another machine's claim to the address stopped counting and
	// the probes began again; 0: there was no claim, or it still counts. The peer may have held the
	// address, and reached the gateway, until then.
	ClaimExpiredFor time.Duration
	// Free is set when a series of probes for the address has just ended, and no machine has claimed
	// the address since the series began.
	Free bool
	// RepliesUnheard is set when another machine keeps probing for the address: it does not receive
	// this node's replies, and will take the address.
	RepliesUnheard bool
	// RunningFor is how long this process has run since it was last paused, as in a frozen virtual
	// machine. Right after such a pause, messages from the peer may still wait unread in the sockets.
	RunningFor time.Duration

	PeerEvidence
}

// Gateway is the result of probing the gateway, by which a node checks its own connectivity.
type Gateway struct {
	Name        string        // the gateway that is probed, or why there is none
	Answers     bool          // the gateway has answered a probe
	Age         time.Duration // time since the gateway's last answer
	SteadyFor   time.Duration // for how long the gateway has answered without a break
	LosslessFor time.Duration // for how long the gateway has answered every probe
	NotRequired bool          // no probe is sent, and the gateway counts as answering
	NoRouter    bool          // the network has no router, so only neighbouring hosts can be probed
}

// PeerEvidence is what a node knows of the other node of a pair, the peer.
type PeerEvidence struct {
	Pair           bool            // this node is one of two voters, and no recovery has left it behind
	RemovalPending bool            // Pair is unset only because the removal of the third voter may not be committed
	Learner        bool            // there is a third member, which may have been given a vote without this node's knowledge
	Leader         bool            // another node leads and was heard recently, or this node is transferring the leadership
	Silence        time.Duration   // time since the peer was last heard on any path, or else since this process started
	Path           string          // how the peer was last heard, such as "gossip"; empty: this process has never heard it
	Outranks       bool            // the peer has the better rank; until it reports, the lower node id wins
	NeedsVote      bool            // the peer has the newer log, and needs this node's vote to lead
	Fallback       *FallbackStatus // the peer's report while it is in fallback; else nil
	HasLease       bool            // the peer reports a valid lease
	HasReported    bool            // this process has had a report from the peer
	// ProcessHasReported is set when that report is from the peer's current process.
	ProcessHasReported bool
	// Follows is set when the peer has led the newest term that this node knows.
	Follows bool
	// Resumes is set when this node's previous process held the address in fallback until it exited a
	// moment ago, and the peer cannot have watched that exit (see election.MaxWatchGap). This node may
	// then take the address back sooner.
	Resumes bool
	// ProcessEnded is set when the peer's process is known to have exited. Unlike silence, that is
	// proof.
	ProcessEnded bool
	// ProcessEndedAge is the time since the peer's exit was last observed without a gap in the
	// observations, see election.MaxWatchGap.
	ProcessEndedAge time.Duration
	AddressFree     bool // the peer's guard has reported that the address is released
	MayHaveLease    bool // the peer's lease may not have expired yet
	// Abstains is set when a stuck disk prevents an election, and the peer has promised that it holds
	// nothing and takes nothing.
	Abstains bool
	// HearsUs is set when the peer has replied to a message from this node. The peer then counts this
	// node's silence from no earlier than the sending of that message.
	HearsUs    bool
	HearsUsAge time.Duration // time since this node sent the last message that the peer answered
	// Refuses is set when a connect has found the peer's port closed.
	Refuses    bool
	RefusesAge time.Duration // time since the start of the last refused connect to the peer
	// Filtered is set instead of ProcessEnded and Refuses when a packet filter refuses the connects.
	Filtered bool
}

// MissesReplies reports whether three probes for the address, of which the first is firstAge old and
// the last lastAge, show that the peer does not receive this node's replies and is about to take the
// address. The probes do not show that if the peer has heard this node since the first of them, because
// the peer's wait has then begun anew.
func (e PeerEvidence) MissesReplies(firstAge, lastAge, hb time.Duration) bool {
	return lastAge < hb && (!e.HearsUs || firstAge < e.HearsUsAge)
}

// FallbackStatus is what a node reports while it holds the address without a quorum. The zero value
// means that it is not in fallback.
type FallbackStatus struct {
	Since     time.Time
	Term      uint64 // the raft term in which the node's fallback began
	Incumbent bool
	Gateway   bool // the node's gateway answers, or is not required
	Ordered   bool // see Evidence.Ordered; it is not sent to the peer
}

// How long a challenger, the node without the address, waits when it has no proof of the peer's
// exit.
const (
	// FallbackSilence is how long the peer must normally have been silent before a takeover, unless
	// three heartbeat timeouts are longer. After its gateway's last answer, a holder without a quorum
	// may keep the address for at most that time minus fallbackMargin.
	FallbackSilence = 700 * time.Millisecond
	fallbackMargin  = 200 * time.Millisecond

	// fallbackNoEvidence is the long wait: the silence that is required before a takeover when silence
	// is weak evidence, because the peer has not reported, or no gateway is probed.
	fallbackNoEvidence = 3 * time.Second
	// fallbackRankDelay is added to the long wait, and to fallbackNeverHeard, if the peer ranks higher
	// than this node.
	fallbackRankDelay = time.Second
	// fallbackNeverHeard is the wait before a takeover if this process has never heard the peer.
	// PeerEvidence.Resumes may shorten it.
	fallbackNeverHeard = 30 * time.Second
	// processEndValid is how long the peer's exit lets a holder do without its gateway, if that gateway
	// is a router. A restarted peer waits longer than that before it takes over, unless its exit was
	// not watched.
	processEndValid = 20 * time.Second
	// refusalValid is the longest time for which a refused connect to the peer lets a holder do without
	// its gateway, whether or not the exit was watched. A peer process that opens the port after the
	// refusal, and never hears this node, cannot complete its probes for the address within that time.
	refusalValid = probeCount*probeIntervalSilent - fallbackMargin
)

// The number of probes for the address, and their intervals. A live kernel answers within a
// millisecond, or ten on a busy network.
const (
	probeCount          = 3
	probeIntervalExited = 10 * time.Millisecond
	probeIntervalSilent = 500 * time.Millisecond
)

// requiredSilence is how long the peer must normally be silent before a takeover. challengeTiming has
// the cases in which the wait is longer or shorter.
func requiredSilence(hb time.Duration) time.Duration { return max(FallbackSilence, 3*hb) }

// FallbackHoldTime is how long a holder without a quorum may rely on its last evidence. The limit
// applies both to the gateway's last answer and to the holder's last call of DecideFallback. See also
// PeerEvidence.HoldLimit.
func FallbackHoldTime(hb time.Duration) time.Duration { return requiredSilence(hb) - fallbackMargin }

// GrantTime is for how long a holder without a quorum may let its kernel answer for the address after a
// call of DecideFallback. probeAge is the time since another machine repeated a probe for the address.
// If that was recent, the result is shorter: the peer may take the address one probe interval after its
// next probe, and a holder that dies meanwhile cannot give the address up.
func GrantTime(hb, probeAge time.Duration) time.Duration {
	if probeAge < max(hb, FallbackSilence) {
		return hb / 2 // less than the peer's interval between address probes while this node is silent
	}
	return hb
}

// Action is what a node without a quorum should do with the address, see DecideFallback.
type Action uint8

// The values of Action.
const (
	ActWait    Action = iota // stand by
	ActProbe                 // probe for the address: a takeover follows if nobody claims it
	ActAcquire               // take the address
	ActKeep                  // keep the address; with a lease: keep it even if the lease expires
	ActRelease               // release the address at once
)

func (a Action) String() string {
	return [...]string{"wait", "probe", "take", "keep", "release"}[a]
}

// Decision is the result of DecideFallback: the action, and the reason for it.
type Decision struct {
	Act Action
	Why string
	// ProbeInterval is how often to probe for the address, with ActProbe.
	ProbeInterval time.Duration
	// HoldTime is how long the address may be held without new evidence, with ActKeep and ActAcquire.
	HoldTime time.Duration
}

func waitDecision(why string) Decision { return Decision{Act: ActWait, Why: why} }

const (
	whyDrained  = "this node is drained"
	whyAbstains = "a disk has failed, the other node has promised to take nothing"
	whyOrdered  = "an operator has declared that the other node is off"
	whyFiltered = "the other node's port is closed, and another machine claims the address"
)

func (e PeerEvidence) whyDisabled() string {
	if e.Learner {
		return "a third node has joined, so the other two may have a quorum: start the other voter, or see cluster recover"
	}
	return "the file has `quorum_loss hold`, or does not list two peers"
}

func (e PeerEvidence) whyNoPair() string {
	if e.RemovalPending {
		return "the other voter has not confirmed the removal of the third, so those two may have a quorum: start the other voter, or see cluster recover"
	}
	return "these are not two voters"
}

// DecideFallback returns what a node without a quorum should do with the address. hb is the
// heartbeat timeout, see Fallback.Timeout.
func DecideFallback(e Evidence, hb time.Duration) Decision {
	if e.Ordered && (!e.Disabled || !e.Learner) {
		// Leave e.Gateway unchanged despite the operator's order: keepsAddress must use the same value
		// that this node reports to the peer.
		e.Disabled = false
		e.Claimed = false
		e.RepliesUnheard = false
	}
	if e.Holds == HoldsNothing {
		return e.decideTakeover(hb)
	}
	no := func(why string) Decision { return Decision{Act: ActRelease, Why: why} }
	lasts := e.holdTime(hb)
	keep := func(why string) Decision { return Decision{Act: ActKeep, Why: why, HoldTime: lasts} }
	switch {
	case !e.Pair:
		return no(e.whyNoPair())
	case e.Disabled:
		return no(e.whyDisabled())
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
	case e.Ordered:
		return keep(whyOrdered)
	case e.ProcessEnded:
		return keep("the process of the other node has ended")
	case e.Abstains:
		return keep(whyAbstains)
	}
	return keep(cmp.Or(e.heardText(hb), "the other node is silent"))
}

// holdTime returns how long the evidence rules out that the peer takes the address. That evidence is
// normally the gateway's last answer. An operator's order, the peer's exit, a recent reply from the
// peer or a refused connect can stand in for it.
func (e Evidence) holdTime(hb time.Duration) (most time.Duration) {
	right := e.HoldLimit(hb)
	if e.NotRequired || e.Ordered || (e.ProcessEnded && (e.NoRouter || e.ProcessEndedAge < processEndValid)) {
		return right
	}
	if e.Answers {
		most = right - e.Age
	}
	if e.HearsUs {
		most = max(most, right-e.HearsUsAge)
	}
	// A refused connect stands in for the gateway's answer, but only for a holder or after the peer's
	// exit: a takeover from a peer that is merely silent still needs the gateway.
	if e.Refuses && !e.SeparateLink && (e.Holds != HoldsNothing || e.ProcessEnded) {
		most = max(most, min(right, refusalValid)-e.RefusesAge)
	}
	return most
}

// challengeTiming returns the times for a takeover without proof of the peer's exit: the silence
// required of the peer, the silence after which probing for the address begins, and the probe interval.
func (e Evidence) challengeTiming(hb time.Duration) (silence, begin, every time.Duration) {
	silence, begin = requiredSilence(hb), hb
	if e.mayWaitShort(hb) {
		silence = FallbackShortSilence
	}
	every = (silence - begin) / probeCount
	long := e.NotRequired || !e.HasReported
	if long {
		silence, every = max(fallbackNoEvidence, 3*hb), probeIntervalSilent
		begin = silence
	}
	if e.Path == "" && e.Resumes && !e.NotRequired && !e.NoRouter {
		return silence, silence - probeCount*every, every
	}
	if e.Path == "" {
		silence, begin = fallbackNeverHeard, fallbackNeverHeard
	}
	if e.Outranks && (long || e.Path == "") {
		silence, begin = silence+fallbackRankDelay, begin+fallbackRankDelay
	}
	return silence, begin, every
}

// decideTakeover is DecideFallback for a node that does not hold the address.
func (e Evidence) decideTakeover(hb time.Duration) Decision {
	silence, begin, every := e.challengeTiming(hb)
	switch {
	case !e.Pair:
		return waitDecision(e.whyNoPair())
	case e.Disabled:
		return waitDecision(e.whyDisabled())
	case e.Ordered:
		return e.decideOnOrder(hb)
	case e.ProcessEnded && e.holdTime(hb) > 0:
		return e.decideOnProof(hb, "the process of the other node has ended")
	case e.Abstains && e.holdTime(hb) > 0:
		return e.decideOnProof(hb, whyAbstains)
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
	case e.Drained:
		return waitDecision(whyDrained)
	case !e.Carrier:
		return waitDecision("no carrier")
	case e.holdTime(hb) <= 0 || e.gatewayOverdue(hb):
		return waitDecision("no answer of " + e.Name + ": this node may be the one that is cut off")
	case e.Claimed && e.Filtered:
		return waitDecision(whyFiltered)
	case e.Claimed:
		return waitDecision("another machine claims the address")
	case !e.NotRequired && e.SteadyFor < FallbackHoldTime(hb):
		return waitDecision(e.Name + " has not answered for long enough")
	case !e.Free, e.Silence < silence, e.ClaimExpiredFor > 0 && e.ClaimExpiredFor < requiredSilence(hb):
		return Decision{Act: ActProbe, Why: "asking whether anybody has the address", ProbeInterval: every}
	}
	return Decision{Act: ActAcquire, Why: fmt.Sprintf("the other node is silent, %s answers, and nobody has the address", e.Name), HoldTime: e.holdTime(hb)}
}

// mayBeRunning reports whether the peer has been silent too briefly for a takeover on an operator's order.
// A peer that can be heard proves the operator wrong, so the usual silence is still required, unless the
// peer abstains or its process has exited.
func (e PeerEvidence) mayBeRunning(hb time.Duration) bool {
	return !e.ProcessEnded && !e.Abstains && e.Silence < requiredSilence(hb)
}

// IsHeard reports whether the peer is heard on some path, so that an operator's order would be refused.
func (e PeerEvidence) IsHeard(hb time.Duration) bool { return e.Path != "" && e.mayBeRunning(hb) }

// decideOnOrder decides a takeover that an operator has ordered.
func (e Evidence) decideOnOrder(hb time.Duration) Decision {
	switch {
	case e.mayBeRunning(hb):
		return waitDecision(cmp.Or(e.heardText(hb), fmt.Sprintf("the other node has not been silent for %v", requiredSilence(hb))))
	case e.RunningFor < hb:
		return waitDecision("this process did not run for a moment")
	case !e.Eligible:
		return waitDecision("this node is not eligible")
	case e.Drained:
		return waitDecision(whyDrained)
	case !e.Carrier:
		return waitDecision("no carrier")
	}
	return Decision{Act: ActAcquire, Why: whyOrdered, HoldTime: e.holdTime(hb)}
}

// decideOnProof decides a takeover when the peer abstains, or its process has exited. Only a release
// message from the peer's guard allows the takeover at once. Without that message the peer's kernel may
// still answer for the address, and a packet filter that rejects connections may pass for a closed
// port. So the address is probed first, which takes a few milliseconds.
func (e Evidence) decideOnProof(hb time.Duration, proof string) Decision {
	switch {
	case !e.Eligible:
		return waitDecision(proof + ", and this node is not eligible")
	case e.Drained:
		return waitDecision(proof + ", and " + whyDrained)
	case !e.Carrier:
		return waitDecision("no carrier")
	case e.AddressFree:
		return Decision{Act: ActAcquire, Why: proof + ", and the address is free", HoldTime: e.holdTime(hb)}
	case e.MayHaveLease:
		return waitDecision(proof + "; waiting for the end of its lease")
	case e.Claimed && e.Abstains:
		return waitDecision("another machine claims the address")
	case e.Claimed:
		return waitDecision(whyFiltered)
	case !e.Free:
		return Decision{Act: ActProbe, Why: "asking whether anybody has the address", ProbeInterval: probeIntervalExited}
	}
	return Decision{Act: ActAcquire, Why: proof + ", and nobody has the address", HoldTime: e.holdTime(hb)}
}

func (e Evidence) heardText(hb time.Duration) string {
	if e.Path == "" || e.Silence > 2*hb {
		return ""
	}
	return "the other node is heard by " + e.Path
}

// SeesGateway reports whether the gateway has answered recently, or is not required.
func (e Evidence) SeesGateway(hb time.Duration) bool {
	return e.NotRequired || (e.Answers && e.Age < FallbackHoldTime(hb))
}

// keepsAddress reports whether this node keeps the address when both nodes hold it (split brain).
// Both nodes pick the same winner.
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
