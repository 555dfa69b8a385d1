package daemon

import (
	"context"
	"errors"
)

var errHandingOver = errors.New("an upgrade is under way: try again in a moment")

// Upgrade switches to the program now on disk. A standalone node hands over to a new process
// without refusing or cutting any connection. A cluster member restarts when the others can do
// without it.
func (d *daemon) Upgrade(ctx context.Context, by string) (string, error) {
	if m, ok := d.node.(*member); ok {
		return d.upgradeMember(ctx, m, by)
	}
	return d.upgradeAlone(ctx, by)
}
