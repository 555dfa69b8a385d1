package commands

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pen/internal/config"
)

// The commands that read or write the configuration file.

func (h *Handler) reload(ctx context.Context, r request) error {
	var reply []string
	var err error
	if r.arg(0) == "check" {
		reply, err = h.CheckReload(ctx, r.force)
	} else if err = h.ReopenLogs(ctx); err == nil {
		reply, err = h.Reload(ctx, r.by, r.force)
	}
	return r.replyLines(reply, err)
}

func (h *Handler) include(ctx context.Context, r request) error {
	if err := h.Include(ctx, r.by, r.Args[0].Text, r.force); err != nil {
		return replyError(r.w, err)
	}
	return nil
}

func (h *Handler) write(_ context.Context, r request) error {
	local := h.Local()
	if local.StoredConfig || h.State.View().Revision().Number > 0 {
		return replyError(r.w, errors.New("write: the cluster keeps the configuration: penctl diff shows what commands have changed, and penctl edit makes it permanent"))
	}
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
