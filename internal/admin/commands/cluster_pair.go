package commands

import "fmt"

// pairWarnings says what a cluster of two voters needs from the operator.
func (s *clusterStatus) pairWarnings() (lines []string) {
	if s.Address == nil {
		return nil
	}
	if lacks, protected := s.LacksThirdVoter(); lacks {
		lines = append(lines, ThirdVoterText(s.Listed, protected))
	}
	self := s.self()
	if !s.IsAlone() || self.Holding || self.Fallback {
		return lines
	}
	if f := s.Fallback; f != nil && f.ClaimedBy != "" {
		lines = append(lines, fmt.Sprintf("address: %s answers for it: the other node, or a switch that answers ARP in its name", f.ClaimedBy))
	}
	switch {
	case self.Drained:
		lines = append(lines, fmt.Sprintf("address: this node is drained and does not take it; `cluster undrain %s` works without the other node", s.nameOf(self)))
	case self.Capacity > 0 || !s.KnowsSettings:
		lines = append(lines, "address: not held here; if you are sure that the other node is off, `cluster takeover` gives it to this node")
	}
	return lines
}

// ThirdVoterText warns that only two of the listed peers vote. protected says that they still have
// fallback.
func ThirdVoterText(listed int, protected bool) string {
	risk := "if one of them fails, no node holds the address until `cluster takeover`"
	if protected {
		risk = "they keep fallback only until one of them restarts"
	}
	return fmt.Sprintf("only 2 of %d peers vote: %s; start the missing node, or remove it from peers", listed, risk)
}

// explainAlone adds the way out to the error of a command that needs the other node of a pair.
func (h *Handler) explainAlone(err error) error {
	if err == nil || !h.node.Status().IsAlone() {
		return err
	}
	return fmt.Errorf("%w; this needs a quorum: start the other node, or see cluster recover if it is lost", err)
}
