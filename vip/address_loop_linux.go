package vip

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"pen/internal/base/ticks"
)

// readdInterval is the minimum time between two additions of the same address, so that two programs
// that fight over it do not spin.
const readdInterval = 20 * time.Millisecond

// addressLoop reconciles the kernel's addresses with the desired state, announces them, and watches
// for conflicting claims. When ctx ends it removes the addresses; an error means that one may
// remain.
func (v *VIP) addressLoop(ctx context.Context) error {
	defer v.lister.close()
	defer v.closeSockets()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		looked := true
		select {
		case <-ctx.Done():
			return v.removeAll()
		case <-v.wakeAddresses:
		case <-timer.C:
			looked = false
		}
		timer.Reset(v.addressStep(looked))
	}
}

// removeAll removes the addresses at shutdown. The fence is already closed.
func (v *VIP) removeAll() error {
	var err error
	for range 3 {
		if _, err = v.reconcile(false, v.look); err == nil {
			return nil
		}
		time.Sleep(period / 10)
	}
	return fmt.Errorf("let go of the addresses: %w", err)
}

// addressStep checks the kernel's addresses if an event or the schedule calls for one, and sends the
// announcements that are due. It returns the time until the next step.
func (v *VIP) addressStep(event bool) time.Duration {
	now := time.Now()
	hold, answer := v.holdAllowed()
	v.checkRequested = v.checkRequested || event
	if hold && v.fenceIsOverdue() {
		return period // fenceLoop wakes this loop as soon as it has renewed the fence
	}
	// Where other programs change thousands of addresses, checks are slow and events frequent. So an
	// event has to wait out a pause after the last check, of which rest remains.
	rest := v.checkDuration*checkPauseFactor - now.Sub(v.seenAt)
	if hold != v.holding ||
		v.wantedMetric(hold) != v.look.routeMetric ||
		v.deflectionIsOver() ||
		!now.Before(v.nextCheck) ||
		(v.checkRequested && rest <= 0) {
		v.check(hold)
	}
	v.announce(hold && answer && !v.cfg.NoARP)
	next := time.Until(v.nextCheck)
	if v.checkRequested {
		next = min(next, rest)
	}
	if at, ok := v.announces.nextSendTime(); ok {
		next = min(next, time.Until(at))
	}
	if at, ok := v.defence.nextSendTime(); ok {
		next = min(next, time.Until(at))
	}
	return max(next, 0)
}

// checkPauseFactor is the minimum time from one check to the next that an event triggers, as a
// multiple of the last check's duration.
const checkPauseFactor = 4

// holdAllowed reports whether the addresses may be configured, and whether they may be answered
// for. The lease must be valid, and the fence, if there is one, already open.
func (v *VIP) holdAllowed() (hold, answer bool) {
	w, left := v.currentDesired()
	v.mu.Lock()
	f := v.loopState
	v.mu.Unlock()
	if left == 0 {
		return false, false
	}
	if !f.fenced {
		// Without a fence, only removing the address stops the kernel from answering. An address with a
		// host route may stay, since no neighbour sends ARP requests for it.
		return w.Answer || v.cfg.Route.Table != 0, w.Answer
	}
	return f.passing, f.answering && w.Answer
}

// fenceIsOverdue reports whether the guard's deadline has passed since the fence was last renewed, as
// after a freeze. The addresses must then not return before the fence has reopened, since their routes
// would attract clients whose packets it drops.
func (v *VIP) fenceIsOverdue() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.loopState.fenced && bootTime() >= v.loopState.deadline
}

func checkInterval(hold bool) time.Duration {
	if hold {
		return period
	}
	return idleInterval
}

// check reconciles the kernel's addresses with the desired state, and publishes the result in
// State.
func (v *VIP) check(hold bool) {
	v.seenAt = time.Now()
	v.holding = hold
	v.checkRequested = false
	v.changeAddresses()
	v.nextCheck = v.seenAt.Add(ticks.Until(checkInterval(hold)))
	look, err := v.reconcile(hold, v.look)
	v.look = look
	if look.links != nil {
		v.publishPlacements(look.links, look.kernelAddrs)
	}
	if look.added {
		v.burstBegun = false
	}
	// A standby, too, looks for virtual addresses that another program has configured: it must not
	// take such an address.
	err = errors.Join(err, checkForeign(v.set.Load().targets, look.links, look.kernelAddrs))
	for _, t := range v.set.Load().targets {
		if why := cannotAddReason(t, look.links); why != "" {
			err = errors.Join(err, errors.New(why))
		}
	}
	// The order of these calls matters: countCarriers checks for the sockets that openSockets opens,
	// and addressProblems reports the flapping that countCarriers records.
	v.openSockets(look.links)
	up, down, returned := v.countCarriers(look.links)
	obstacles := v.addressProblems(look, hold, v.seenAt)
	v.checkDuration = time.Since(v.seenAt)
	v.update(func(f *loopState, s *State) {
		f.addressesUp = look.up
		s.Carrier, s.Connected, s.CarrierLosses = down == 0, up > 0, v.carrierLosses
		for _, o := range obstacles {
			if o.Flapping && !slices.Contains(s.Problems, o) {
				v.log.Warn("link is flapping: not eligible for the address", "vip", o.Addr, "err", o.Why)
			}
		}
		s.Problems = obstacles
		if errorText(err) != errorText(s.Err) {
			if err != nil {
				v.log.Error("virtual addresses could not be configured", "err", err)
			}
			s.Err = err
		}
	})
	if returned {
		// An interface has become usable, so stop the schedule to get a new burst of announcements.
		// Switches have forgotten our MAC address, and neighbours may have learned another.
		v.announces.stop()
	}
}

// addressLook is what one check read from the kernel, and the result of reconciling it.
type addressLook struct {
	links       []link
	kernelAddrs []kernelAddr
	readAt      time.Time    // when links and kernelAddrs were last read
	failedAdds  []netip.Addr // virtual addresses that could not be added, or given a host route
	routeMetric uint32       // metric of the host routes that may be in the kernel; 0: none
	// up means that at least one virtual address is present, and that only those in failedAdds are
	// missing; an address in plan.Deflected counts as present. upWhenRead is the value of up at the
	// last check that could read the kernel's state.
	up, upWhenRead bool
	added          bool // an address was added and must be announced
}

// reconcile adds, renews and removes addresses as needed. If the kernel's state cannot be read, the
// result keeps what the previous check (before) has read.
func (v *VIP) reconcile(hold bool, before addressLook) (addressLook, error) {
	look := before
	look.up = false
	look.added = false
	var routesErr error
	metric := v.wantedMetric(hold)
	if metric == 0 {
		routesErr = v.withdrawRoutes(&look)
	}
	links, err := v.lister.listLinks()
	var have []kernelAddr
	whole := false
	if err == nil {
		have, whole, err = v.lister.list(v.linkIndexes(links), v.seenAt)
	}
	if err != nil {
		// The kernel's state cannot be read. Addresses that were present when it was last read count as
		// present until their lifetime may have expired.
		look.up = hold && before.upWhenRead && time.Since(before.readAt) < lifetime-renewal
		return look, errors.Join(err, routesErr)
	}
	look.links = links
	look.kernelAddrs = have
	look.readAt = v.seenAt
	v.updateTargets(links, have)
	if !hold {
		clear(v.additions)
	}
	finishDeflection := v.reconcileDeflection(hold, links, have)
	p := v.planAddresses(links, have, hold)
	errs := []error{routesErr}
	removed := routesErr == nil
	for _, a := range p.Remove {
		err := deleteAddress(a)
		removed = removed && err == nil
		errs = append(errs, err)
	}
	if len(p.Add) > 0 {
		v.update(func(f *loopState, _ *State) { f.noAddress, f.unfenced = false, !f.fenced })
	}
	look.failedAdds = nil
	for _, t := range p.Lost {
		look.failedAdds = append(look.failedAdds, t.Addr)
	}
	paused := false
	for _, a := range p.Add {
		if a.Link.unsupportedReason(a.Addr) != "" {
			delete(v.rejected, a.Addr) // no retry is needed: the link's state shows when IPv6 is back
			look.failedAdds = append(look.failedAdds, a.Addr)
			continue
		}
		outcome, err := v.add(a, have, whole)
		paused = paused || outcome == addPaused
		look.added = look.added || outcome == addDone
		if err != nil {
			look.failedAdds = append(look.failedAdds, a.Addr)
		}
		errs = append(errs, err)
	}
	for _, a := range p.Renew {
		errs = append(errs, v.addAddress(a, have))
	}
	written := len(p.Add)+len(p.Renew) > 0
	if hold && whole {
		for _, a := range makePlan(v.set.Load().targets, links, nil, true).Add {
			if k, wrong := misplaced(v.wantedForm(a, have), have); wrong {
				errs, written = append(errs, v.addAnew(k, a, have)), true
			}
		}
	}
	for _, a := range p.Deflected {
		v.keepSubnetRoute(a, have)
	}
	errs = append(errs, finishDeflection())
	if metric != 0 {
		errs = append(errs, v.putRoutes(&look, metric))
	}
	err = errors.Join(errs...)
	if still, _ := v.holdAllowed(); hold && !still && written {
		// The lease ended meanwhile, while this process was busy or frozen.
		v.wakeAddresses.Send()
		look.upWhenRead = false
		_, sweepErr := removeRoutesAndAddresses(v.cfg.Route.Table, v.set.Load().addrs)
		return look, errors.Join(err, sweepErr)
	}
	if !hold {
		v.update(func(f *loopState, _ *State) {
			if removed {
				f.noAddress = true
				f.unfenced = false
				f.addressesUp = false
			}
		})
		look.upWhenRead = false
		v.removeSubnetRoutes()
		v.retryRejected(links, have)
		return look, err
	}
	look.up = removed && !paused && len(look.failedAdds) < len(v.set.Load().targets)
	look.upWhenRead = look.up
	return look, err
}

// linkIndexes returns the indexes of the addresses' interfaces.
func (v *VIP) linkIndexes(links []link) (all []int) {
	for _, l := range links {
		if slices.ContainsFunc(v.set.Load().targets, func(t target) bool {
			return t.Link == l.Name || t.index == l.Index
		}) {
			all = append(all, l.Index)
		}
	}
	return all
}

// addition records when an address was last added, and how often the guard had removed the
// addresses by then.
type addition struct {
	at    time.Time
	taken uint64
}

// addOutcome is the result of adding a missing address.
type addOutcome uint8

const (
	addFailed addOutcome = iota
	addDone
	addRenewed // the address was written again, but may never have been missing
	addPaused  // postponed, because the address was last added less than readdInterval ago
)

// add adds a missing address. If the address is missing because another program removed it, add
// counts and logs that; the guard reports its own removals. addPaused is not an error: a node that
// has to fight for an address is still its holder.
//
// have is the kernel's address list; whole means that the list is complete, so the address really
// was missing, see dump.
func (v *VIP) add(to linkAddr, have []kernelAddr, whole bool) (addOutcome, error) {
	last, had := v.additions[to.Addr]
	if had && !whole {
		return addRenewed, v.addAddress(to, have) // the address is probably present
	}
	if wait := readdInterval - time.Since(last.at); had && wait > 0 {
		time.AfterFunc(wait, v.wakeAddresses.Send)
		return addPaused, nil
	}
	taken := v.guard.removals() // count the guard's removals before adding the address, to exclude later ones
	if err := v.addAddress(to, have); err != nil {
		return addFailed, err
	}
	now := time.Now()
	v.additions[to.Addr] = addition{now, taken}
	if had && taken <= last.taken {
		v.update(func(_ *loopState, s *State) { s.Readded++ })
		if times, ok := v.readdLog.allow(now); ok {
			v.log.Warn("an address was removed by others and added again; a network manager must leave it alone", "vip", to.Addr, "iface", to.Link.Name, "times", times)
		}
	}
	return addDone, nil
}

// updateTargets follows interfaces that were renamed or replaced.
func (v *VIP) updateTargets(links []link, have []kernelAddr) {
	set := v.set.Load()
	next := relocate(set.addresses, set.targets, links, have)
	for i, t := range next {
		if was := set.targets[i]; was.Link != t.Link {
			delete(v.additions, t.Addr) // so that add does not blame the missing address on another program
			v.log.Warn("the address has another interface now", "vip", t.Addr, "iface", t.Link, "was", was.Link)
		}
	}
	v.set.Store(&addressSet{set.addresses, next, set.addrs})
}
