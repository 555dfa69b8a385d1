package daemon

import (
	"context"

	"pen/internal/commands"
	"pen/internal/config"
)

// What the control words need beside Change, Reload, Include and Counters, see commands.Daemon.

// Local are the settings of this process.
func (d *daemon) Local() *config.Local { return d.local.Load() }

// Author names who asks for a change.
func (d *daemon) Author(by string) string { return d.node.author(by) }

// Ready tells why the settings are not known here yet.
func (d *daemon) Ready() error { return d.node.ready() }

// Changeable tells why the settings can not be changed now.
func (d *daemon) Changeable(forced bool) error { return d.node.changeable(forced) }

// ReopenLogs opens the logs of clients again.
func (d *daemon) ReopenLogs(ctx context.Context) error {
	d.reopenPredecessorLogs()
	return d.logs.Reopen(ctx)
}

// Holding is this node's part in holding the addresses.
func (d *daemon) Holding() commands.Holding { return d.node.holding() }

// End stops the process in good order.
func (d *daemon) End() { d.end() }
