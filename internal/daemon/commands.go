package daemon

import (
	"context"

	"pen/internal/config"
)

// These methods complete the interface commands.Daemon; the larger ones have files of their own.

// Local returns the settings of this process.
func (d *daemon) Local() *config.Local { return d.local.Load() }

// Author returns the name under which a change by that requester is recorded.
func (d *daemon) Author(by string) string { return by + d.authorSuffix }

// Ready returns an error while this node does not know the settings.
func (d *daemon) Ready() error { return d.committer.ready() }

// Changeable returns an error if the settings can not be changed now.
func (d *daemon) Changeable(forced bool) error { return d.committer.changeable(forced) }

// ReopenLogs reopens the request log and the access log.
func (d *daemon) ReopenLogs(ctx context.Context) error {
	d.reopenPredecessorLogs()
	return d.logs.Reopen(ctx)
}

// Upgrade replaces this process with the program now on disk.
func (d *daemon) Upgrade(ctx context.Context, by string) (string, error) {
	return d.node.upgrade(ctx, by)
}

// End shuts the process down gracefully.
func (d *daemon) End() { d.end() }
