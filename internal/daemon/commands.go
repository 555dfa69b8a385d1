package daemon

import (
	"context"

	"pen/internal/commands"
	"pen/internal/config"
)

// These methods complete the interface commands.Daemon; the larger ones have files of their own.

// Local returns the settings of this process.
func (d *daemon) Local() *config.Local { return d.local.Load() }

// Author returns the name under which a change by that requester is recorded.
func (d *daemon) Author(by string) string { return d.node.author(by) }

// Ready returns an error while this node does not know the settings.
func (d *daemon) Ready() error { return d.node.ready() }

// Changeable returns an error if the settings can not be changed now.
func (d *daemon) Changeable(forced bool) error { return d.node.changeable(forced) }

// ReopenLogs reopens the request log and the access log.
func (d *daemon) ReopenLogs(ctx context.Context) error {
	d.reopenPredecessorLogs()
	return d.logs.Reopen(ctx)
}

// SelfStatus returns this node's status with regard to the virtual addresses.
func (d *daemon) SelfStatus() commands.SelfStatus { return d.node.selfStatus() }

// End shuts the process down gracefully.
func (d *daemon) End() { d.end() }
