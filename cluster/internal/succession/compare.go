package succession

import (
	"cmp"
	"slices"

	"pen/cluster/internal/election"
)

// OwnCapacity returns how many addresses the leader would serve if it kept the leadership.
func (s Situation) OwnCapacity() election.Capacity {
	if s.isStranded() || s.Self.Cause == Unserving || !s.WouldServe() {
		return election.Capacity{}
	}
	return s.Self.Capacity
}

// ShouldYield reports whether the leader has a fault for which it gives way to a fitter node.
func (l Leader) ShouldYield() bool { return l.Cause != "" && (l.Cause != Minor || !l.Holding) }

// Yielding returns the situation with the leader counted as impaired, so that the lesser faults of a
// node that serves do not keep it from being the successor.
func (s Situation) Yielding() Situation {
	if s.Self.Cause != Unserving {
		s.Self.Cause = Impaired
	}
	return s
}

// criteria returns the leader's side of the comparison with the possible successor id.
func (s Situation) criteria(id string) election.TransferCriteria {
	fitter := s.Self.ShouldYield() && s.Node(id).compareFaults(s.Self.Fitness) < 0
	return election.TransferCriteria{Own: s.OwnCapacity(), MustMove: s.Self.Drained || fitter, InCooldown: s.InCooldown}
}

// prefers reports whether the addresses should move to that node.
func (s Situation) prefers(id string) bool {
	capacity, _ := s.CapacityOf(id)
	return s.criteria(id).Prefers(capacity)
}

// reason returns why the leader cannot or should not hold all addresses.
func (l Leader) reason() string {
	if l.Drained {
		return election.CauseDrained
	}
	return l.Text
}

// CapacityOf returns how many of the addresses another node could hold as the successor, and why it
// could not hold all of them. A node with worse faults than the leader's has a capacity only if it
// could hold more addresses than the leader. A node whose fault might keep all clients out has a
// capacity only if the leader would serve no address.
func (s Situation) CapacityOf(id string) (election.Capacity, string) {
	least := election.Capacity{Addresses: 1} // the smallest capacity that is better than having no holder
	switch n := s.Node(id); {
	case (n.Drained || !n.Serves()) && s.returnsTo(n):
		return least, n.Text
	case n.Drained:
		return election.Capacity{}, "drained"
	case !n.Alive:
		return election.Capacity{}, "it does not answer"
	case n.Rank.Witness:
		return election.Capacity{}, "witness"
	case n.Serves() && (n.compareFaults(s.Self.Fitness) <= 0 || n.Capacity.Compare(s.OwnCapacity()) > 0):
		return n.Capacity, n.Text
	case n.canHold() &&
		s.OwnCapacity().IsZero() &&
		((!n.isFutile() && !s.keepsClients()) || !s.WouldServe()):
		return least, n.Text
	default:
		return election.Capacity{}, n.Text
	}
}

// tier returns how likely a successor is to serve clients, from 0, the likeliest, to 3.
func (s Situation) tier(n Node) int {
	switch {
	case n.Serves() && !n.Drained:
		return 0
	case s.returnsTo(n):
		return 1
	case !n.isFutile():
		return 2
	}
	return 3
}

// Best returns the best successor, or the zero Candidate. It compares nodes by how likely they are to
// serve clients (see tier), then by capacity, then by faults, and last by election.Candidate.Compare.
func (s Situation) Best() election.Candidate {
	return s.BestExcept(func(Node) bool { return false })
}

// BestExcept is Best without the nodes that skip selects.
func (s Situation) BestExcept(skip func(Node) bool) (best election.Candidate) {
	var b Node
	for _, n := range s.Others {
		capacity, _ := s.CapacityOf(n.ID)
		if !n.Voter || capacity.IsZero() || skip(n) {
			continue
		}
		c := election.Candidate{ID: n.ID, Capacity: capacity, Lagging: n.Lagging, Doubt: int(n.Standing), Rank: n.Rank}
		if capacity.All && s.returnsTo(n) {
			c.Doubt = -1
		}
		if best.ID == "" || cmp.Or(
			s.tier(n)-s.tier(b),
			b.Capacity.Compare(n.Capacity),
			n.compareNewFaults(b.Fitness),
			n.compareFaults(b.Fitness),
			c.Compare(best),
		) < 0 {
			best, b = c, n
		}
	}
	return best
}

func inBackoff(n Node) bool { return n.InBackoff }

// WouldServe reports whether the leader holds addresses, or tries to unless it finds a successor.
func (s Situation) WouldServe() bool {
	return s.Self.Holding || (!s.Self.Capacity.IsZero() && (!s.Self.Drained || s.overridesDrain()))
}

func (s Situation) overridesDrain() bool {
	return s.Self.SucceedsHolder || (s.Self.LastHolder && s.Self.Keeps) || s.isUnrelieved()
}

// Where a provider moves the addresses, a node may lead and still not get their traffic. The
// provider then goes on sending it to the last holder, which can serve without the provider's API.

// isStranded reports whether the provider keeps the leader from holding any address.
func (s Situation) isStranded() bool { return s.Self.Standing == Failing && !s.Self.Holding }

// keepsClients reports whether the provider refuses the leader, but still sends it the traffic because
// it was the last holder. The leader could not take the traffic back from a successor that serves
// nobody.
func (s Situation) keepsClients() bool { return s.isStranded() && s.Self.LastHolder }

// isOwed reports whether the addresses should go back to n. That requires that n is the last holder and
// the leader would serve no address. In addition, either the provider refuses the leader or a third
// node, or n is drained and still has its connections.
func (s Situation) isOwed(n Node) bool {
	isRefused := func(o Node) bool { return o.ID != n.ID && o.Alive && o.Standing == Failing }
	unrelieved := (n.Drained && n.Alive && n.Keeps) || slices.ContainsFunc(s.Others, isRefused)
	return n.LastHolder && (s.isStranded() || (s.OwnCapacity().IsZero() && unrelieved))
}

// returnsTo reports whether the addresses should go back to the last holder n (see isOwed), and n
// could serve again. n must itself know that it was the last holder, or it would pass the addresses
// straight back.
func (s Situation) returnsTo(n Node) bool {
	return n.Alive && n.canHold() && n.Cause != Unserving && s.isOwed(n)
}

// isUnrelieved reports whether the leader is the last holder, and the provider refuses another node,
// which could have taken the addresses over. If the leader does not hear the refused node, it relies on
// a third node's report.
func (s Situation) isUnrelieved() bool {
	return s.Self.LastHolder && slices.ContainsFunc(s.Others, func(n Node) bool {
		return n.Alive && (n.Standing == Failing || slices.ContainsFunc(n.Refused, s.isUnheard))
	})
}

func (s Situation) isUnheard(id string) bool {
	n := s.Node(id)
	return n.Voter && !n.Alive
}
