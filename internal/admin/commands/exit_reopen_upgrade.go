package commands

import (
	"context"
	"fmt"
)

// The commands that act on the process.

func (h *Handler) exit(_ context.Context, r request) error {
	if !h.Local().AllowExit {
		r.w.WriteString("Exit is not enabled; restart with -X flag\n")
		return nil
	}
	h.Log.Info("ended through the control port", "by", r.by)
	h.End()
	return nil
}

// reopen reopens the logs after rotation. Unlike reload it does not read the configuration file,
// which may be half edited.
func (h *Handler) reopen(ctx context.Context, r request) error {
	if err := h.ReopenLogs(ctx); err != nil {
		return replyError(r.w, fmt.Errorf("%w; the previous log stays in use", err))
	}
	return nil
}

// upgrade switches to the program now on disk. The new process takes its settings from the state
// and the file, as at every start.
func (h *Handler) upgrade(ctx context.Context, r request) error {
	reply, err := h.Upgrade(ctx, r.by)
	if err != nil {
		return replyError(r.w, err)
	}
	fmt.Fprintln(r.w, reply)
	return nil
}
