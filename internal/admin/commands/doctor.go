package commands

import "context"

// examine answers `doctor`.
func (h *Handler) examine(ctx context.Context, r request) error {
	report := h.doctor.Examine(ctx)
	if r.arg(0) != "" { // json
		return report.WriteJSON(r.w)
	}
	report.Write(r.w)
	return nil
}
