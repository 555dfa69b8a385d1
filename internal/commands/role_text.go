package commands

import "fmt"

// holderName says which node holds the address, as far as is known.
func (s *clusterStatus) holderName() string {
	for i := range s.Members {
		if m := &s.Members[i]; m.Holding && m.Alive {
			return s.nameOf(m) + " holds the address"
		}
	}
	return "nobody is known to hold the address"
}

// standbyNote returns a note that a report has the figures of a node that is not the holder;
// otherwise "".
func (h *Handler) standbyNote() string {
	if h.Node == nil {
		return ""
	}
	if self := h.Holding(); !self.VIP || self.Role.Holds() {
		return ""
	}
	s := h.clusterStatus()
	if s.NotMemberReason != "" {
		return "figures of " + s.name(s.Self.String()) + ", which is not part of the cluster: " + s.NotMemberReason
	}
	return "figures of " + s.name(s.Self.String()) + ", which stands by; " + s.holderName()
}

// roleText describes this node's role for a status report, and how much affinity would be lost if
// it died now.
func (h *Handler) roleText() string {
	if whose := h.standbyNote(); whose != "" || h.Node == nil {
		return whose
	}
	self := h.Holding()
	text := fmt.Sprintf("%d clients are not replicated yet", self.Status.Unreplicated)
	if self.Status.Unreplicated > 0 {
		text += fmt.Sprintf(", the oldest for %d ms", self.Status.UnreplicatedAge.Milliseconds())
	}
	if self.Status.Holding {
		mode := "HOLDER(quorum)"
		if self.Alone {
			mode = "HOLDER(fallback)"
		}
		text = "this node holds the address, " + mode + "; " + text
	}
	return text
}

// StatusLine returns the one-line status for the service manager.
func (h *Handler) StatusLine() string {
	if h.Node == nil {
		return "serving"
	}
	s, self := h.clusterStatus(), h.Holding()
	switch {
	case s.Voters == 0 || !s.Quorum:
		return s.quorum()
	case self.Witness:
		return "a witness, which votes and holds no address"
	case !s.Settled:
		return "waiting for the cluster's settings"
	case !self.VIP:
		return "serving, as a node of cluster " + s.Cluster
	case self.Role.Holds():
		return fmt.Sprintf("holds the address, term %d", self.Role.Term)
	}
	switch c, why := self.Capacity(); {
	case c.IsZero():
		return "can not take the address: " + why
	case !c.All:
		return "stands by, and could hold " + why
	case self.Disk != nil:
		return "can not take the address: " + self.Disk.Error()
	}
	return "stands by; " + s.holderName()
}
