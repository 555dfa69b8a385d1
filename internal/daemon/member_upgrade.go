package daemon

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"pen/internal/holder"
)

// A cluster member is upgraded by a restart: two processes must never share a vote, and the other
// nodes serve meanwhile. It requests a restart permit, transfers the addresses, and restarts.
// Without a permit it keeps running, logs why, and retries.

// upgradeRetry is the interval between requests for a restart permit.
const upgradeRetry = 2 * time.Second

// memberUpgrade is an upgrade that has been asked for.
type memberUpgrade struct {
	mu     sync.Mutex
	asked  bool
	reason string // why it waits
}

// begin marks the upgrade as requested, and reports whether this is the first request.
func (u *memberUpgrade) begin() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.asked {
		return false
	}
	u.asked, u.reason = true, "it has just begun"
	return true
}

func (u *memberUpgrade) wait(why error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.reason = strings.ReplaceAll(why.Error(), "\n", "; ") // it is one line of `cluster`
}

func (u *memberUpgrade) giveUp() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.asked, u.reason = false, ""
}

// UpgradeWaits returns what an upgrade of this node waits for; empty if none was requested.
func (d *daemon) UpgradeWaits() string {
	d.upgrade.mu.Lock()
	defer d.upgrade.mu.Unlock()
	return d.upgrade.reason
}

// upgradeMember restarts this node with the new program as soon as the others can do without it.
func (d *daemon) upgradeMember(ctx context.Context, m *member, by string) (string, error) {
	if !d.upgrade.begin() {
		return "upgrade waits: " + d.UpgradeWaits(), nil
	}
	err := errors.Join(d.canRestart(), d.checkProgram(ctx))
	if err != nil {
		d.upgrade.giveUp()
		return "", fmt.Errorf("%w; this node goes on", err)
	}
	d.log.Info("upgrade", "by", by, "program", d.program)
	if err := d.tryRestart(ctx, m); err != nil {
		d.upgrade.wait(err)
		d.log.Info("upgrade waits", "why", err)
		select {
		case d.upgradeWaiting <- struct{}{}:
		default:
		}
		return fmt.Sprintf("upgrade waits: %v; it goes on by itself, see the word cluster", err), nil
	}
	return "this node restarts with the new program", nil
}

// tryRestart stops this process for a restart, or returns what prevents that.
func (d *daemon) tryRestart(ctx context.Context, m *member) error {
	if err := m.node.RequestRestart(ctx); err != nil {
		return err
	}
	if m.role().Holds() {
		// If nobody takes the addresses, this node goes on serving.
		if err := m.node.Transfer(ctx, ""); err != nil {
			return err
		}
		m.holder.WaitFor(ctx, holder.TransferTimeout+m.holder.Heartbeat(), func() bool { return !m.role().Holds() })
	}
	d.restarting.Store(true)
	d.end()
	return nil
}

// runUpgrade retries a waiting upgrade until it succeeds.
func (d *daemon) runUpgrade(ctx context.Context, m *member) {
	select {
	case <-ctx.Done():
		return
	case <-d.upgradeWaiting:
	}
	tick := time.NewTicker(upgradeRetry)
	defer tick.Stop()
	refused := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		var err error
		if refused, err = d.retryRestart(ctx, m, refused); err == nil {
			return
		}
		before := d.UpgradeWaits()
		d.upgrade.wait(err)
		if why := d.UpgradeWaits(); why != before {
			d.log.Info("upgrade waits", "why", why)
		}
	}
}

// retryRestart is tryRestart after a wait, which may have lasted for days, so program and file are
// checked again once the permit is granted. After a failed check the node requests no permit until
// a check passes, since holding one would block the other nodes.
func (d *daemon) retryRestart(ctx context.Context, m *member, wasRefused bool) (refused bool, err error) {
	if !wasRefused {
		if err := m.node.RequestRestart(ctx); err != nil {
			return false, err
		}
	}
	if err := d.checkProgram(ctx); err != nil {
		return true, err
	}
	return false, d.tryRestart(ctx, m) // with a fresh permit: a check can outlast one
}
