package commands

import (
	"context"

	"pen/internal/doctor"
	"pen/internal/self"
)

// newDoctor creates the doctor, which finds what keeps this node or its cluster from working as
// configured.
func (h *Handler) newDoctor() *doctor.Doctor {
	c := doctor.Config{Local: h.Local, View: h.State.View, Name: self.Name()}
	if h.Node != nil {
		c.Cluster = h.Node
	}
	return doctor.New(c)
}

// examine answers `doctor`.
func (h *Handler) examine(ctx context.Context, r request) error {
	report := h.doctor.Examine(ctx)
	if r.arg(0) != "" { // json
		return report.WriteJSON(r.w)
	}
	report.Write(r.w)
	return nil
}
