package commands

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pen/internal/config"
)

// The commands that act on the process and its configuration file.

func (h *Handler) exit(_ context.Context, r request) error {
	if !h.Local().AllowExit {
		r.w.WriteString("Exit is not enabled; restart with -X flag\n")
		return nil
	}
	h.Log.Info("ended through the control port", "by", r.by)
	h.End()
	return nil
}

func (h *Handler) reload(ctx context.Context, r request) error {
	if err := h.ReopenLogs(ctx); err != nil {
		return replyError(r.w, err)
	}
	reply, err := h.Reload(ctx, r.by)
	if err != nil {
		return replyError(r.w, err)
	}
	for _, line := range reply {
		fmt.Fprintln(r.w, line)
	}
	return nil
}

// reopen reopens the logs after rotation. Unlike reload it does not read the configuration file,
// which may be half edited.
func (h *Handler) reopen(ctx context.Context, r request) error {
	if err := h.ReopenLogs(ctx); err != nil {
		return replyError(r.w, fmt.Errorf("%w; the log before stays", err))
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

func (h *Handler) include(ctx context.Context, r request) error {
	if err := h.Include(ctx, r.by, r.Args[0].Text); err != nil {
		return replyError(r.w, err)
	}
	return nil
}

func (h *Handler) write(_ context.Context, r request) error {
	local := h.Local()
	file := local.File
	if len(r.Args) > 0 {
		file = r.Args[0].Text
	}
	if file == "" {
		return replyError(r.w, errors.New("there is no file to write to: name one, or start with -F FILE"))
	}
	if err := h.notInDataDir(file); err != nil {
		return replyError(r.w, fmt.Errorf("write: %w", err))
	}
	if err := config.Save(file, h.State.View(), *local, time.Now()); err != nil {
		return replyError(r.w, err)
	}
	return nil
}

// config prints the settings in force as a configuration file.
func (h *Handler) config(_ context.Context, r request) error {
	return config.WriteBrief(r.w, h.State.View(), *h.Local())
}
