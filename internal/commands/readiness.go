package commands

import "errors"

// ReadyText answers /readyz: it returns an error unless this node knows the settings and, in a
// cluster, has a quorum or holds the addresses by fallback.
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

// HolderText answers /holder: it returns an error unless this node holds the virtual addresses. A
// standalone node counts as holder.
func (h *Handler) HolderText() (string, error) {
	if h.Node == nil {
		return "this node stands alone", nil
	}
	if self := h.Holding(); self.Status.Holding {
		return "this node holds the address", nil
	}
	return "", errors.New(h.clusterStatus().holderName())
}
