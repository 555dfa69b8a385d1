package succession

import (
	"cmp"
	"errors"
	"slices"

	"pen/cluster/internal/election"
)

// Action is what a leader does with its leadership.
type Action uint8

// The actions.
const (
	Hold     Action = iota // the leader is the right holder
	Wait                   // the leader cannot or should not hold the addresses, but has no successor yet
	Transfer               // another node should hold the addresses
	Detour                 // another node should lead, although it need not be able to hold the addresses
	HandBack               // the suspended last holder should get the addresses back
)

// The values of Decision.Why for a Transfer from a leader without a fault.
const (
	PriorityReason = "another has a better priority"
	UnlistedReason = "not listed any more"
)

// Decision is an Action with its details.
type Decision struct {
	Action Action
	To     string // the next leader, for Transfer, Detour and HandBack
	Why    string // the cause to display; the next leader also interprets it, see election.KindOf

	// The remaining fields are set only for Transfer.
	Instead string // the best successor to which no transfer has just failed; empty: none is suitable
	Gain    bool   // the successor can hold more addresses, and no drain or fault forces the transfer
	Urgent  bool   // the leader does not serve, or should not, so the move skips the usual delays
}

// Decide returns what the leader should do without an operator's request. Given a suitable successor,
// the leader transfers when it is drained, faulty or no longer named in `peers`, when the successor can
// hold more addresses, or for preemption.
func (s Situation) Decide() Decision {
	if d, defers := s.deferToLastHolder(); defers {
		return d
	}
	best := s.Best().ID
	fit := !s.OwnCapacity().IsZero() && !s.Self.Drained && !s.Self.ShouldYield()
	d, prefers := Decision{Action: Transfer, To: best, Why: s.Self.reason()}, s.prefers
	switch {
	case prefers(best):
		d.Gain = !s.criteria(best).MustMove
	case s.PreemptionDue:
		prefers = s.CouldSucceed
		d.Why = PriorityReason
	case s.Self.Unlisted:
		prefers = s.CouldSucceed
		d.Why = UnlistedReason
	}
	switch {
	case prefers(best):
		d.Urgent = !fit
		if d.Gain {
			d.Urgent = !s.Self.Holding || s.OwnCapacity().IsZero()
		}
		if other := s.BestExcept(inBackoff).ID; prefers(other) {
			d.Instead = other
		}
		return d
	case fit:
		return Decision{Action: Hold}
	case s.OwnCapacity().IsZero():
		return s.detour()
	}
	return Decision{Action: Wait}
}

// detour decides for a leader that would serve no address and knows no successor. It may be cut off
// from the only node that could hold, and then passes the leadership to a voter that hears that node.
// Passing it on blindly would never end while no node can hold the addresses.
func (s Situation) detour() Decision {
	for _, n := range s.Others {
		if to := s.Via(n.ID); to != "" && (!n.Drained || s.isOwed(n)) {
			return Decision{Action: Detour, To: to, Why: election.CauseDetour}
		}
	}
	// Where nodes serve without a lease, the leader orders the certificates. A witness orders none, so
	// it passes the leadership to such a node. It keeps the leadership while some voter might hold an
	// address, since a detour would then bring the leadership back.
	if s.Self.Witness && s.liveVoter(Node.IsProspect) == "" {
		if to := s.liveVoter(Node.isLeaseless); to != "" {
			return Decision{Action: Detour, To: to, Why: "witness"}
		}
	}
	return Decision{Action: Wait}
}

// Substitutes returns the voters that should lead instead of a leader whose disk is stuck, even if
// they cannot hold the addresses. The leader gives up nothing that way: either it has not caught up,
// and so cannot take the addresses, or the nodes serve without a lease.
func (s Situation) Substitutes(caughtUp bool) (ids []string) {
	for _, n := range s.Others {
		useless := !caughtUp || (s.OwnCapacity().IsZero() && n.isLeaseless())
		if useless && !s.Self.Holding && n.Voter && n.Alive && !n.DiskStuck {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// Via returns a voter through which the leadership can reach the node id, if the leader does not hear
// that node itself; otherwise "". The voter must hear the node, and report it as a prospect: a node
// that might hold an address.
func (s Situation) Via(id string) string {
	if !s.isUnheard(id) {
		return ""
	}
	return s.liveVoter(func(n Node) bool { return !n.DiskStuck && slices.Contains(n.Prospects, id) })
}

// Accepts returns why a transfer that names its successor is refused, or nil. A node that can hold
// fewer addresses than the leader would hand them back, so it is accepted only with anyCapacity. For
// one that can hold more, being impaired is no obstacle unless it is known to serve nobody: the
// operator may know that it serves the clients.
func (s Situation) Accepts(to string, anyCapacity bool) error {
	n, own := s.Node(to), s.OwnCapacity()
	if n.Alive && !n.Drained && n.canHold() && !n.isFutile() && n.Capacity.Compare(own) > 0 {
		return nil
	}
	if capacity, why := s.CapacityOf(to); capacity.IsZero() || (!anyCapacity && capacity.Compare(own) < 0) {
		return errors.New(cmp.Or(why, "not eligible"))
	}
	return nil
}

// CouldSucceed reports whether the leader would move the addresses to that node, if it had to give
// them up and had no better one.
func (s Situation) CouldSucceed(id string) bool {
	capacity, _ := s.CapacityOf(id)
	return s.Node(id).Voter && election.TransferCriteria{Own: s.OwnCapacity(), MustMove: true}.Prefers(capacity)
}

// HasRecovered reports whether the leader's capacity now exceeds before, and the leader no longer
// prefers the successor. The leader may then have taken the addresses, and a transfer would cut its
// first connections. The end of a fault is not enough: a slow disk looks healthy after each write, such
// as the raft barrier of the transfer.
func (s Situation) HasRecovered(before election.Capacity, successor string) bool {
	return s.OwnCapacity().Compare(before) > 0 && !s.prefers(successor)
}

// Claim is how a leader that is about to take the addresses compares with the other nodes.
type Claim struct {
	// Defers means that the leader leaves the addresses to the last holder, however fit the leader is
	// itself.
	Defers bool
	// Outdone means that the leader should not take the addresses, but transfer them to a better node
	// that responds.
	Outdone bool
	// Contested means that the leader was not the last holder, so that taking the addresses would move
	// them, and another voter is alive that is neither drained nor a witness, whether or not it is
	// eligible now.
	Contested bool
	// OverridesDrain means that the leader takes the addresses even if an operator has drained it.
	// Either it was drained while they were on their way to it, or it was their last holder and still
	// has its connections, or it was their last holder and the provider refuses its successors.
	OverridesDrain bool
}

// Claim returns the leader's claim to the addresses.
func (s Situation) Claim() Claim {
	outdone := !s.Unresponsive && s.prefers(s.BestExcept(inBackoff).ID)
	_, defers := s.deferToLastHolder()
	return Claim{
		Defers:         defers,
		Outdone:        outdone,
		Contested:      !s.Self.LastHolder && s.liveVoter(func(n Node) bool { return !n.Rank.Witness && !n.Drained }) != "",
		OverridesDrain: !outdone && s.overridesDrain(),
	}
}
