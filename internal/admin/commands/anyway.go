package commands

import (
	"errors"
	"fmt"

	"pen/internal/admin/control"
	"pen/internal/config"
	"pen/internal/node/review"
	"pen/internal/node/revision"
)

// saysAnyway reports whether the request ends with the word that overrides a review.
func (r request) saysAnyway() bool {
	return len(r.Args) > 0 && r.Args[len(r.Args)-1].Text == config.Anyway
}

// withWayOut adds notes and the overriding command to the refusal of a review. It returns any other
// error unchanged. command is the request without `cluster force` and the word.
func (r request) withWayOut(err error, command string, notes ...string) error {
	if _, ok := errors.AsType[*review.Refusal](err); !ok {
		return err
	}
	for _, note := range notes {
		err = fmt.Errorf("%w\n%s", err, note)
	}
	if r.force {
		command = "cluster force " + command
	}
	return fmt.Errorf("%w\n%spenctl %s %s", err, control.WayOut, command, config.Anyway)
}

// overrideText returns what the event of a change adds if its author has overridden a refusal.
func overrideText(by string) string {
	if !revision.IsOverridden(by) {
		return ""
	}
	return " (overridden with anyway)"
}
