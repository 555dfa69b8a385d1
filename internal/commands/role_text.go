package commands

import "fmt"

// holderName is the holder, as far as is known.
func (s *clusterStatus) holderName() string {
	for i := range s.Members {
		if m := &s.Members[i]; m.Holding && m.Alive {
			return s.nameOf(m) + " holds the address"
		}
	}
	return "nobody is known to hold the address"
}

// standbyNote tells whose figures a report of this node shows, if that is a question.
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

// roleText tells in a report what this node is in its cluster, and what would be
// forgotten if it died now.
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

// StatusLine is how this process is, in a line for the service manager.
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
