package vip

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"pen/internal/base/ticks"
)

// fenceRetry is the time between attempts to create the fence after the kernel refused it.
const fenceRetry = 5 * time.Second

// fenceLoop renews the nftables fence and the guard's deadline until ctx ends, then closes the fence.
// It avoids the kernel's routing lock (RTNL), which other processes on a busy machine hold for long.
func (v *VIP) fenceLoop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			v.mu.Lock()
			v.ending = true
			v.mu.Unlock()
			v.fenceStep()
			return
		case <-v.wakeFence:
		case <-timer.C:
		case renewed := <-v.renewals:
			timer.Reset(v.fenceStep())
			close(renewed)
			continue
		}
		timer.Reset(v.fenceStep())
	}
}

// RenewFence brings the fence in line with Desired, and returns when that is done or ctx ends. It is for
// packets that are sent only once, such as resets: after a pause of this process the fence has expired,
// although the lease may still be valid. It never opens the fence beyond Desired.
func (v *VIP) RenewFence(ctx context.Context) {
	renewed := make(chan struct{})
	select {
	case v.renewals <- renewed:
	case <-ctx.Done():
	}
	select {
	case <-renewed:
	case <-ctx.Done():
	}
}

// fenceStep brings the guard and the fence in line with Desired, and returns the time until the
// next step.
func (v *VIP) fenceStep() time.Duration {
	now := bootTime()
	w, left := v.currentDesired()
	v.fenceKernelPath(now, left)
	v.covers = v.possibleAddresses()
	lastDeadline := v.deadline
	// The guard gets its order first, so that it knows the addresses and the deadline before the fence
	// opens for them.
	v.orderGuard(w, left)
	silent := v.needsGag(w, left)
	if !silent {
		v.gag.remove()
	}
	if v.ensureFence(left, w.Answer) {
		if silent {
			// Install the gag, the tables that block ARP and neighbour answers, before setFence
			// reports that the answers have ended.
			v.gag.put(v.table, v.covers, v.fence.rewritten())
		}
		v.fence.lease = v.fenceTimeout()
		v.setFence(w, left)
	}
	v.update(func(f *loopState, s *State) {
		s.Term = w.Term
		f.covered = v.covers
	})
	v.continueChange()
	// If the guard's previous deadline has passed, addressLoop may be waiting for this renewal and
	// must be woken, see fenceIsOverdue.
	wasOverdue := left > 0 && bootTime() >= lastDeadline
	if open, answer := left > 0, left > 0 && w.Answer; open != v.open || answer != v.answered || wasOverdue {
		v.open = open
		v.answered = answer
		v.wakeAddresses.Send()
	}
	v.prepareRenewals()
	if left == 0 {
		return ticks.Until(idleInterval)
	}
	return min(v.fenceTimeout()/2, left) // SetDesired wakes the loop earlier while the lease is being renewed
}

// prepareRenewals installs the rules that let a packet renew the fence instead of a transaction, and
// publishes any problem with renewals. It runs last in each turn of the fence's loop, so that neither a
// takeover nor a repair waits for it.
func (v *VIP) prepareRenewals() {
	if v.fence == nil {
		return
	}
	v.fence.ensureRenewalRules()
	problem, transactions := errorText(v.fence.packets.problem), v.fence.transactions
	if problem == v.renewalProblem && transactions == 0 {
		return
	}
	if problem != "" && v.renewalProblem == "" {
		v.log.Warn("the fence is renewed by nftables transactions, which slow down firewall tools and fill the audit log", "err", problem)
	}
	v.renewalProblem = problem
	v.fence.transactions = 0
	v.update(func(_ *loopState, s *State) {
		s.RenewalErr, s.FenceTransactions = problem, s.FenceTransactions+transactions
	})
}

// needsGag reports whether this node may have an address for which it must not answer: during a
// drain, and from the end of a lease until addressLoop has removed the addresses. With Config.NoARP
// it is always false.
func (v *VIP) needsGag(w Desired, left time.Duration) bool {
	if v.cfg.NoARP {
		return false
	}
	if left > 0 {
		return !w.Answer
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return !v.loopState.noAddress
}

// SetFenceTimeout changes Config.FenceTimeout, effective from the next renewal.
func (v *VIP) SetFenceTimeout(d time.Duration) {
	v.fenceTime.Store(int64(min(max(d, minLease), maxLease)))
	v.wakeFence.Send()
}

func (v *VIP) fenceTimeout() time.Duration { return time.Duration(v.fenceTime.Load()) }

// setFence opens, renews or closes the fence.
func (v *VIP) setFence(w Desired, left time.Duration) {
	if left > 0 {
		v.update(func(f *loopState, _ *State) { f.maybePassing, f.maybeAnswering = true, f.maybeAnswering || w.Answer })
	}
	err := v.fence.open(left, w.Answer)
	if errors.Is(err, errFenceLost) {
		// The fence expired before the renewal, or its tables were deleted. Reopen it only if the
		// lease is still valid.
		err = v.reopen()
	}
	if _, still := v.currentDesired(); left > 0 && still == 0 && err == nil {
		// The lease ended during the call, while this process was busy or frozen.
		if err = v.fence.close(); errors.Is(err, errFenceLost) {
			err = v.repairFence(0, false)
		}
	}
	if err != nil {
		v.dropFence(err)
		return
	}
	v.update(v.copyFence)
}

// copyFence publishes the fence's state in loopState.
func (v *VIP) copyFence(f *loopState, s *State) {
	s.FenceErr = ""
	f.cannotAsk = v.fence.without.requests
	f.deadline = v.deadline
	f.fenced = true
	f.unfenced = false
	f.maybePassing, f.passing = v.fence.passing != closed, v.fence.passing == opened
	f.maybeAnswering, f.answering = v.fence.answering != closed, v.fence.answering == opened
}

// reopen opens a fence that has expired, rebuilding its tables if another program changed them.
func (v *VIP) reopen() error {
	w, left := v.currentDesired()
	if ok, err := v.fence.inspect(); err == nil && ok {
		v.update(func(_ *loopState, s *State) { s.Lapsed++ })
		if err := v.fence.open(left, w.Answer); !errors.Is(err, errFenceLost) {
			return err
		}
		w, left = v.currentDesired()
	}
	return v.repairFence(left, w.Answer)
}

func (v *VIP) repairFence(left time.Duration, answer bool) error {
	v.recordRepair()
	return v.rebuildFence(left, answer)
}

// rebuildFence recreates the fence's tables. It also removes copies of a drain's tables, which a
// firewall may have restored from a saved ruleset.
func (v *VIP) rebuildFence(left time.Duration, answer bool) error {
	err := v.fence.build(left, answer)
	if err == nil {
		v.warnOfDrainCopies(v.fence.removeDrainCopies())
	}
	return err
}

func (v *VIP) warnOfDrainCopies(err error) {
	if err != nil {
		v.log.Warn("cannot remove the nftables tables of a drain that a saved ruleset has brought", "err", err)
	}
}

// recordRepair counts and logs that another program changed our tables.
func (v *VIP) recordRepair() {
	v.update(func(_ *loopState, s *State) { s.Repaired++ })
	if times, ok := v.repairLog.allow(time.Now()); ok {
		v.log.Warn("the nftables table was changed by others, made again; a firewall must leave it alone", "table", v.fence.inet.Name, "times", times)
	}
}

// ensureFence creates or repairs the fence if necessary, and reports whether there is one.
func (v *VIP) ensureFence(left time.Duration, answer bool) bool {
	if v.cfg.fenceless {
		return false
	}
	if v.fence == nil {
		if time.Now().Before(v.retry) {
			return false
		}
		f := newFence(v.table, v.covers, v.fenceTimeout())
		f.dropPorts, f.placements, f.packets.socket = v.droppedPorts(), v.asking(), v.renewalSocket
		if err := f.build(left, answer); err != nil {
			f.disconnect()
			v.retry = time.Now().Add(fenceRetry)
			v.update(func(_ *loopState, s *State) { s.FenceErr = err.Error() })
			v.log.Warn("nftables fence unavailable: guard and address lifetime remain", "err", err)
			return false
		}
		v.fence = f
		v.update(v.copyFence)
		return true
	}
	ok, err := v.fence.intact()
	ports, asking := v.droppedPorts(), v.asking()
	changed := !slices.Equal(ports, v.fence.dropPorts) ||
		!slices.Equal(v.covers, v.fence.addrs) ||
		!slices.Equal(asking, v.fence.placements)
	if err == nil && ok && !changed {
		return true
	}
	if err != nil || !ok {
		v.recordRepair()
	}
	v.fence.dropPorts = ports
	v.fence.addrs = v.covers
	v.fence.placements = asking
	if err := v.rebuildFence(left, answer); err != nil {
		v.dropFence(err)
		return false
	}
	return true
}

// asking returns the placements for which the fence needs requestRules, so that this node can resolve
// its neighbours' MAC addresses while it drains. With Config.NoARP there are none.
func (v *VIP) asking() []placement {
	if v.cfg.NoARP {
		return nil
	}
	return v.placed()
}

// dropFence continues without the fence; the next step tries to create a new one. The next step
// does not wait for fenceRetry, because a fence that is not renewed closes by itself and stays
// closed.
func (v *VIP) dropFence(err error) {
	v.log.Warn("nftables fence lost: guard and address lifetime remain", "err", err)
	v.fence.disconnect()
	v.fence = nil
	v.retry = time.Time{}
	v.update(func(f *loopState, _ *State) {
		*f = loopState{
			noAddress:   f.noAddress,
			addressesUp: f.addressesUp,
			announcing:  f.announcing,
			unfenced:    !f.noAddress,
			covered:     f.covered,
		}
	})
	v.wakeAddresses.Send()
}

// orderGuard sends the guard its order. The order carries a deadline for as long as an address or
// an open fence may remain, even after the lease has ended.
func (v *VIP) orderGuard(w Desired, left time.Duration) {
	v.mu.Lock()
	clear, fenced, released, words := v.state.Clear, v.loopState.fenced, v.released, v.releaseVersion
	v.mu.Unlock()
	switch {
	case left > 0:
		// A fence stops the answers when the lease ends, so the guard can give a busy process a grace
		// period before removing the addresses. The grace period still ends before another node can be
		// elected: the lease is at most half of the time an election takes.
		grace := time.Duration(0)
		if fenced {
			grace = v.fenceTimeout() / 2
		}
		v.deadline = bootTime() + int64(left+grace)
	case clear:
		v.deadline = 0
	}
	if (v.releaseMessage.words != words || v.releaseMessage.term != w.Term) && left > 0 {
		v.releaseMessage = releaseMessage{term: w.Term, words: words}
		if released != nil {
			v.releaseMessage.message = released(w.Term)
		}
		if len(v.releaseMessage.message) > maxMessage {
			v.log.Error("release message too long for the guard", "bytes", len(v.releaseMessage.message))
			v.releaseMessage.message = nil
		}
	}
	o := guardOrder{
		Holder:     os.Getpid(),
		Addrs:      v.covers,
		Table:      v.table,
		RouteTable: v.cfg.Route.Table,
		Fence:      fenced,
		Deadline:   v.deadline,
	}
	if v.deadline != 0 {
		o.Message = v.releaseMessage.message
	}
	v.guard.send(o)
}
