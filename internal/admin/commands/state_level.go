package commands

import (
	"context"
	"fmt"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// raiseLevel is `cluster level`.
func (h *Handler) raiseLevel(ctx context.Context, r request) error {
	level, err := h.kind.raiseLevelNow(ctx, r.by)
	if err == nil {
		fmt.Fprintf(r.w, "state level %d\n", level)
	}
	return h.finishClusterCommand(r, err)
}

func (m memberNode) raiseLevelNow(ctx context.Context, by string) (state.Level, error) {
	return m.node.RaiseLevel(ctx, m.Author(by))
}

func (s standaloneNode) raiseLevelNow(ctx context.Context, by string) (state.Level, error) {
	if s.State.View().Level() == state.NewestLevel {
		return state.NewestLevel, nil
	}
	return state.NewestLevel, s.Change(ctx, by, []state.Op{state.SetLevel{Level: state.NewestLevel}}, func(*config.Local) {}, false)
}

// level describes the current state level, and what the next one waits for.
func (s *clusterStatus) level() string {
	l := s.Level
	switch {
	case !s.KnowsSettings:
		return "state level unknown until this node hears from a leader"
	case l.Now >= l.Known:
		return fmt.Sprintf("state level %d", l.Now)
	case l.Delay > 0:
		return fmt.Sprintf("state level %d, and %d in %s, or now with `cluster level`; until then each node can go back to the version before",
			l.Now, l.Next, hoursText(l.Delay))
	case len(l.Waits) == 0:
		return fmt.Sprintf("state level %d, and %d in a moment", l.Now, l.Known)
	}
	return fmt.Sprintf("state level %d, and %d when all know it: %s", l.Now, l.Known, strings.Join(l.Waits, ", "))
}

// hoursText formats a wait in minutes or hours, rounded up.
func hoursText(seconds int64) string {
	if seconds < 3600 {
		return fmt.Sprintf("%d min", seconds/60+1)
	}
	return fmt.Sprintf("%d h", (seconds+3599)/3600)
}
