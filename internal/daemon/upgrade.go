package daemon

import (
	"context"
	"errors"
)

var errHandingOver = errors.New("an upgrade is under way: try again in a moment")

// upgrader switches to the program now on disk: a standaloneUpgrader or a memberUpgrader.
type upgrader interface {
	// upgrade begins the switch. The text is for the requester.
	upgrade(ctx context.Context, by string) (string, error)
	// waitReason returns what a requested upgrade waits for, or "".
	waitReason() string
	// run retries an upgrade that waits, until ctx ends.
	run(ctx context.Context)
}

// Upgrade is of commands.Daemon.
func (d *daemon) Upgrade(ctx context.Context, by string) (string, error) {
	return d.upgrader.upgrade(ctx, by)
}

// UpgradeWaits is of commands.Daemon.
func (d *daemon) UpgradeWaits() string { return d.upgrader.waitReason() }

// standaloneUpgrader hands over to a new process without refusing or cutting any connection. It
// never waits.
type standaloneUpgrader struct{ *daemon }

func (standaloneUpgrader) waitReason() string { return "" }

func (standaloneUpgrader) run(context.Context) {}
