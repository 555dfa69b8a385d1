package cluster

import (
	"cmp"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/moves"
	"pen/cluster/internal/succession"
)

// The values of Move.Cause. Each says only what was observed: a power cut, a pulled cable and a frozen
// process all look like silence. The reference lists them, and a metric has them as a label, so a
// released text must not change.
const (
	// What a new holder has seen of the previous one.
	causeEnded      = "the process ended"
	causeSilent     = "the node went silent"
	causeHandedOver = "the node handed over"
	causeReunion    = "the pair met again"
	causeElection   = "the node lost its majority"

	// Why a holder gives way. In fallback, the new holder knows the first two itself.
	causeCommand  = "a command"
	causeDisk     = "a disk failed"
	causeStopped  = "pen was stopped or restarted"
	causeDrained  = "the node was drained"
	causeCheck    = "a tracked check failed"
	causePriority = "another node has priority"
	causeUnlisted = "the node left the peers"
	causeOutdone  = "another node could serve better"
)

// causeOfKind is what the reason for a change of leader shows about the previous leader, if anything.
var causeOfKind = map[election.ChangeKind]string{
	election.KindGuard:          causeEnded,
	election.KindDead:           causeEnded,
	election.KindTimeout:        causeSilent,
	election.KindDrainTransfer:  causeDrained,
	election.KindPlainTransfer:  causeHandedOver,
	election.KindDetourTransfer: causeHandedOver,
	election.KindOtherTransfer:  causeHandedOver,
	election.KindReleased:       causeHandedOver,
}

// causeOfFallback returns why this node has taken the addresses without a quorum.
func causeOfFallback(own FallbackStatus, other PeerEvidence) string {
	switch {
	case own.Ordered:
		return causeCommand
	case other.ProcessEnded:
		return causeEnded
	case other.Abstains:
		return causeDisk
	}
	return causeSilent
}

// causeOfElection returns what this node, which leads, has seen of the node p that had the last tenure.
// The reason of the election is about that node only if no other has led in between. hb is the
// heartbeat timeout.
func causeOfElection(lead leadership, last moves.Tenure, p peer, hb time.Duration) string {
	var direct string
	kind := election.KindOf(lead.Reason)
	if lead.From == last.Node.String() {
		direct = causeOfKind[kind]
	}
	// A node that runs reports as soon as it sees a new leader.
	silent := !p.at.After(lead.since.Add(-hb))
	inFallback := p.Fallback != nil || p.fallbackEnded.After(lead.since.Add(-reportLifetime))
	switch {
	case direct != "" && kind != election.KindTimeout:
		return direct
	case p.state == peerExited, p.heard() && p.hello.Boot != last.Process:
		return causeEnded
	case silent:
		return causeSilent
	case inFallback:
		return causeReunion
	}
	return cmp.Or(direct, causeElection)
}

// causeOfTransfer returns why a holder with this fault carries out the plan. exiting says that its
// process is about to end.
func causeOfTransfer(plan transferPlan, fault Cause, exiting bool) string {
	switch {
	case exiting, fault == Stopping:
		return causeStopped
	case plan.why == "" && !plan.raftBlocked:
		return causeCommand
	case plan.why == election.CauseDrained:
		return causeDrained
	case plan.why == succession.PriorityReason:
		return causePriority
	case plan.why == succession.UnlistedReason:
		return causeUnlisted
	case fault == DiskFailed, plan.raftBlocked:
		return causeDisk
	case fault == TrackFailed:
		return causeCheck
	}
	return causeOutdone
}
