package commands

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pen/internal/config"
	"pen/internal/config/checks"
	"pen/internal/node/review"
)

// The commands that read or write the configuration file.

func (h *Handler) reload(ctx context.Context, r request) error {
	var reply []string
	var err error
	ctx = review.Begin(ctx, r.saysAnyway())
	command := "reload"
	if r.arg(0) == "check" {
		command = "reload check"
		reply, err = h.CheckReload(ctx, r.force)
	} else if err = h.ReopenLogs(ctx); err == nil {
		reply, err = h.Reload(ctx, r.by, r.force)
	}
	// Nobody could add the word to a signal or a start, so these are never refused.
	note := "correct the file, since SIGHUP or the next start would apply it"
	if h.Local().Clustered() {
		note = "correct the file, since SIGHUP would apply it"
	}
	return r.replyLines(reply, r.withWayOut(err, command, note))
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
	return config.WriteBrief(r.w, h.State.View(), *h.Local(), checks.CommentOutIdle)
}
