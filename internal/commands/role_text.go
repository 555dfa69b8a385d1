package commands

import (
	"errors"
	"fmt"

	"pen/internal/holder"
)

// holderName says which node holds the address, as far as is known.
func (s *clusterStatus) holderName() string {
	for i := range s.Members {
		if m := &s.Members[i]; m.Holding && m.Alive {
			return s.nameOf(m) + " holds the address"
		}
	}
	return "nobody is known to hold the address"
}

// standbyStatus returns the status of the cluster if this node stands by, so that its clients are
// another node's. It returns nil on the holder and where there is no virtual address.
func (h *Handler) standbyStatus() *clusterStatus {
	if self := h.selfStatus(); !self.VIP || self.Role.Holds() {
		return nil
	}
	return h.clusterStatus()
}

// standbyNote returns a note that a report has the figures of a node that is not the holder;
// otherwise "".
func (h *Handler) standbyNote() string {
	s := h.standbyStatus()
	switch {
	case s == nil:
		return ""
	case s.NotMemberReason != "":
		return "figures of " + s.name(s.Self.String()) + ", which is not part of the cluster: " + s.NotMemberReason
	}
	return "figures of " + s.name(s.Self.String()) + ", which stands by; " + s.holderName()
}

func (m memberNode) roleText() string {
	if whose := m.standbyNote(); whose != "" {
		return whose
	}
	self := m.selfStatus()
	text := fmt.Sprintf("%d clients are not replicated yet", self.Status.Unreplicated)
	if self.Status.Unreplicated > 0 {
		text += fmt.Sprintf(", the oldest for %d ms", self.Status.UnreplicatedAge.Milliseconds())
	}
	if self.Status.Holding {
		mode := "HOLDER(quorum)"
		if self.Role.Fallback {
			mode = "HOLDER(fallback)"
		}
		text = "this node holds the address, " + mode + "; " + text
	}
	return text
}

func (m memberNode) statusLine() string { return m.clusterStatus().statusLine(m.selfStatus()) }

// statusLine describes self for the service manager. The role decides what is said, so that the
// line agrees with the log and `notify`.
func (s *clusterStatus) statusLine(self SelfStatus) string {
	switch {
	case self.Role.Holds() && self.Role.Fallback:
		return "holds the address without a quorum"
	case s.Voters == 0 || !s.Quorum:
		return s.quorum()
	case self.Witness:
		return "a witness, which votes and holds no address"
	case !self.Role.KnowsSettings():
		return "waiting for the cluster's settings"
	case !self.VIP:
		return "serving, as a node of cluster " + s.Cluster
	case self.Role.Holds():
		return fmt.Sprintf("holds the address, term %d", self.Role.Term)
	case self.Role.State == holder.Fault && !self.Eligible():
		return "fault: " + self.IneligibleReason()
	}
	return "stands by; " + s.holderName()
}

func (m memberNode) holderText() (string, error) {
	if m.selfStatus().Status.Holding {
		return "this node holds the address", nil
	}
	return "", errors.New(m.clusterStatus().holderName())
}

func (m memberNode) checkQuorum() error {
	s := m.clusterStatus()
	if s.NotMemberReason != "" || s.Voters == 0 || !s.Quorum && (s.Fallback == nil || !s.Fallback.Holder) {
		return errors.New(s.quorum())
	}
	return nil
}
