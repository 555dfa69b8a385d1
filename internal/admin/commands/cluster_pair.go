package commands

import (
	"cmp"
	"fmt"
	"slices"

	"pen/cluster"
	"pen/internal/admin/facts"
)

// pairWarnings says what a cluster of two voters needs from the operator.
func (s *clusterStatus) pairWarnings() (all []warning) {
	if s.RecoveryAdvice != "" {
		p := facts.Problem{
			Kind: facts.ClusterWarning, Check: "voters", Text: "the other node was reinstalled",
			Why: "it has lost its vote, and no quorum can give it a new one", Fix: s.RecoveryAdvice,
		}
		all = append(all, warning{Problem: p, line: p.Text + "; " + p.Fix})
	}
	if s.Address == nil {
		return all
	}
	if lacks, protected := s.LacksThirdVoter(); lacks {
		all = append(all, missingVoter(s.Listed, protected))
	}
	if self := s.self(); !s.IsAlone() || self.Holding || self.Fallback || (s.HearsMajority() && s.Holder != "") {
		return all
	}
	if f := s.Fallback; f != nil && f.ClaimedBy != "" {
		all = append(all, warningf("address: %s answers for it: the other node, or a switch that answers ARP in its name", f.ClaimedBy))
	}
	return append(all, s.idleSurvivor())
}

// missingVoter warns that only two of the listed peers vote. protected says that they still have
// fallback.
func missingVoter(listed int, protected bool) warning {
	p := facts.Problem{
		Kind: facts.ClusterWarning, Check: "voters", Text: fmt.Sprintf("only 2 of %d peers vote", listed),
		Why: "if one of them fails, no node holds the address until `cluster takeover`",
		Fix: "start the missing node, or remove it from peers",
	}
	if protected {
		p.Why = "they keep fallback only until one of them restarts"
	}
	return warning{Problem: p, line: p.Text + ": " + p.Why + "; " + p.Fix}
}

// ThirdVoterText is the line of `cluster` for a pair whose third peer does not vote. protected says
// that the two still have fallback.
func ThirdVoterText(listed int, protected bool) string { return missingVoter(listed, protected).line }

// idleSurvivor warns that this node is alone, and does not take the addresses.
func (s *clusterStatus) idleSurvivor() warning {
	self := s.self()
	state, fix := "not held here", "if you are sure that the other node is off, `cluster takeover` gives it to this node"
	why := "the other node is not heard; if it is off, no client is served"
	if s.HearsMajority() {
		why, fix = "a failed disk prevents an election", "repair the disk, or run `cluster takeover` on the node whose disk works; if that is refused, stop pen on the other one"
	} else if s.hearsPeer {
		why = "the other node runs, but no connection to it works; unless it holds the address, no client is served"
		fix = "let TCP pass between the two nodes on the cluster's port, also in large packets, or stop pen on one of them"
	}
	switch {
	case !self.FallbackEnabled && slices.ContainsFunc(s.Members, func(m cluster.MemberStatus) bool { return m.Role == cluster.RoleLearner }):
		state, fix = "not held here, since the learner may have become a voter", "start the other voter, or see cluster recover if it is lost"
	case self.DiskStuck && s.HearsMajority(): // the other node is the one to take it
	case self.Drained && s.KnowsSettings: // otherwise only the takeover can undrain it
		state, fix = "this node is drained and does not take it", fmt.Sprintf("`cluster undrain %s` works without the other node", s.nameOf(self))
	case s.unmet != nil:
		state, fix = "this node cannot hold it: "+s.unmet.Error(), "fix that first"
	case s.impaired != "" && !s.KnowsSettings:
		state, fix = "this node cannot hold it: "+s.impaired, "fix that first"
	case self.Capacity == 0 && s.KnowsSettings:
		state, fix = "this node cannot hold it: "+cmp.Or(self.Why, "unknown"), "fix that first"
	}
	p := facts.Problem{
		Kind: facts.ClusterWarning, Check: "survivor", Text: "address: " + state,
		Why: why, Fix: fix,
	}
	return warning{Problem: p, line: p.Text + "; " + p.Fix}
}

// explainAlone adds the way out to the error of a command that needs the other node of a pair.
func (h *Handler) explainAlone(err error) error {
	if s := h.node.Status(); err == nil || !s.IsAlone() || s.HearsMajority() {
		return err
	}
	return fmt.Errorf("%w; this needs a quorum: start the other node, or see cluster recover if it is lost", err)
}
