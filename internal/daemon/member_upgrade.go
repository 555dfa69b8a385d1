package daemon

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
	"pen/internal/node/holder"
	"pen/state/standalone"
)

// A cluster member is upgraded by a restart: two processes must never share a vote, and the other
// nodes serve meanwhile. It requests a restart permit, transfers the addresses, drains, and
// restarts. Without a permit, and while it drains, it keeps running, logs why, and retries.

func (m *member) upgrade(ctx context.Context, by string) (string, error) {
	return m.upgrader.upgrade(ctx, by)
}

func (m *member) takeoverStore() (*standalone.Store, error) {
	return nil, errors.New("a cluster member cannot be taken over: two processes would share a vote; use penctl upgrade")
}

// upgradeRetry is the interval between requests for a restart permit.
const upgradeRetry = 2 * time.Second

// upgrader restarts a member with the program now on disk.
type upgrader struct {
	*daemon
	member  *member
	waiting wait.Signal // signalled when the upgrade has to wait

	mu     sync.Mutex // guards what follows
	asked  bool
	reason string // why it waits
}

// begin marks the upgrade as requested, and reports whether this is the first request.
func (u *upgrader) begin() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.asked {
		return false
	}
	u.asked = true
	u.reason = "it has just begun"
	return true
}

func (u *upgrader) wait(why error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.reason = strings.ReplaceAll(why.Error(), "\n", "; ") // it is one line of `cluster`
}

func (u *upgrader) giveUp() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.asked = false
	u.reason = ""
}

func (u *upgrader) waitReason() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.reason
}

// upgrade restarts this node with the new program as soon as the others can do without it.
func (u *upgrader) upgrade(ctx context.Context, by string) (string, error) {
	if !u.begin() {
		return "upgrade waits: " + u.waitReason(), nil
	}
	err := errors.Join(u.canRestart(), u.checkProgram(ctx))
	if err != nil {
		u.giveUp()
		return "", fmt.Errorf("%w; this node goes on", err)
	}
	u.log.Info("upgrade", "by", by, "program", u.program)
	if err := u.tryRestart(ctx); err != nil {
		u.wait(err)
		u.log.Info("upgrade waits", "why", err)
		u.waiting.Send()
		return fmt.Sprintf("upgrade waits: %v; it goes on by itself, see penctl cluster", err), nil
	}
	return "this node restarts with the new program", nil
}

// tryRestart stops this process for a restart, or returns what prevents that.
func (u *upgrader) tryRestart(ctx context.Context) error {
	if err := u.requestPermit(ctx); err != nil {
		return err
	}
	if u.member.owner.Role().Holds() {
		if err := u.moveAway(ctx); err != nil {
			return err
		}
	}
	u.restarting.Store(true)
	u.end()
	return nil
}

var errDrainsFirst = errors.New("this node drains its connections first")

// requestPermit asks for a restart permit, unless this node still has clients and could not use it.
func (u *upgrader) requestPermit(ctx context.Context) error {
	if u.member.drains.Status().Draining {
		return errDrainsFirst
	}
	if u.member.owner.Role().State == holder.Leaving {
		return errors.New("this node serves until its successor has the addresses")
	}
	// The leader refuses a holder without a successor, but one whose provider fails is no holder to it.
	s := u.member.node.Status()
	if self, _ := s.Find(s.Self.String()); self.Standing == cluster.Failing &&
		u.member.owner.Role().Holds() &&
		len(s.Successors(s.Self)) == 0 {
		return errors.New("transfer: no other node is eligible")
	}
	return u.member.node.RequestRestartPermit(ctx)
}

// briefDrain is how long an upgrade waits for a drain before it lets its permit expire.
const briefDrain = time.Second

// moveAway transfers the addresses, and returns nil if no connection is left. If nobody takes the
// addresses, this node goes on serving.
func (u *upgrader) moveAway(ctx context.Context) error {
	if err := u.member.node.TransferBeforeRestart(ctx); err != nil {
		return err
	}
	u.member.owner.AwaitHandover(ctx)
	if u.member.node.Lease().Valid {
		return errors.New("the successor could not take the addresses")
	}
	// Otherwise preemption or the new holder's own upgrade could bring the addresses back, and the
	// drain would never end.
	u.standBack("it restarts for an upgrade")
	u.member.node.AwaitSlowVoters(ctx)
	brief, cancel := context.WithTimeout(ctx, briefDrain)
	defer cancel()
	u.member.drains.Wait(brief)
	if !u.member.drains.Status().Draining {
		return nil
	}
	return errDrainsFirst
}

func (u *upgrader) standBack(why string) { u.member.owner.StandBackFor("upgrade")(why) }

// run retries a waiting upgrade until it succeeds.
func (u *upgrader) run(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-u.waiting:
	}
	if !wait.Sleep(ctx, upgradeRetry) {
		return
	}
	refused := false
	_ = wait.Until(ctx, upgradeRetry, func() bool {
		var err error
		if refused, err = u.retryRestart(ctx, refused); err == nil {
			return true
		}
		before := u.waitReason()
		u.wait(err)
		if why := u.waitReason(); cluster.WithoutMeasurements(why) != cluster.WithoutMeasurements(before) {
			u.log.Info("upgrade waits", "why", why)
		}
		return false
	})
}

// retryRestart is tryRestart after a wait, which may have lasted for days, so program and file are
// checked again once the permit is granted. After a failed check the node requests no permit until
// a check passes, since holding one would block the other nodes.
func (u *upgrader) retryRestart(ctx context.Context, wasRefused bool) (refused bool, err error) {
	if !wasRefused {
		if err := u.requestPermit(ctx); err != nil {
			return false, err
		}
	}
	if err := u.checkProgram(ctx); err != nil {
		u.standBack("")
		return true, err
	}
	return false, u.tryRestart(ctx) // with a fresh permit: a check can outlast one
}
