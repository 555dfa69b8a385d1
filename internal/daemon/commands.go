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

// FileSettings reads this node's file, and tells what a start with it would ask
// for, as a command that makes it.
func (d *daemon) FileSettings(ctx context.Context, r config.Resolver) ([]byte, error) {
	var statements []config.Statement
	if file := d.local.Load().File; file != "" {
		var err error
		if statements, err = config.ParseFile(file); err != nil {
			return nil, err
		}
	}
	p := d.file.fresh()
	p.AllowUnresolved, p.Resolve = true, r
	plan, err := p.Plan(ctx, d.file.line.With(statements))
	if err != nil {
		return nil, err
	}
	seed, err := d.file.seedFor(plan)
	return seed.Seed, err
}
