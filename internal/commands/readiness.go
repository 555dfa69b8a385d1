package commands

import "errors"

// ReadyText tells whether this node can do its part: it knows the settings, and hears a quorum where there is a cluster.
func (h *Handler) ReadyText() (string, error) {
	if err := h.Ready(); err != nil {
		return "", err
	}
	if h.Node != nil {
		if s := h.clusterStatus(); s.NotMemberReason != "" || s.Voters == 0 || !s.Quorum && (s.Alone == nil || !s.Alone.Holder) {
			return "", errors.New(s.quorum())
		}
	}
	return "ready", nil
}

// HolderText tells whether this node answers for the virtual addresses. One that stands alone has its own.
func (h *Handler) HolderText() (string, error) {
	if h.Node == nil {
		return "this node stands alone", nil
	}
	if self := h.Holding(); self.Status.Holding {
		return "this node holds the address", nil
	}
	return "", errors.New(h.clusterStatus().holderName())
}
