package vip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"pen/internal/wait"
)

// Check says why the addresses can not be held on this machine: an interface
// that is not found, an address that the machine's own configuration holds, a
// missing capability and what it is needed for. What makes holding less safe,
// but not impossible, is logged as a warning. Nothing in the kernel changes.
//
// An AddressError does not keep New from doing its work.
func Check(cfg Config) error {
	_, obstacles, err := check(cfg)
	return errors.Join(err, obstacles)
}

func check(cfg Config) (targets []target, obstacles, err error) {
	if err := cfg.validate(); err != nil {
		return nil, nil, err
	}
	links, have, err := readKernel()
	if err != nil {
		return nil, nil, err
	}
	targets, err = resolve(cfg.Addresses, links, have)
	obstacles = checkSupported(targets, links)
	err = errors.Join(err, checkForeign(targets, links, have), checkCapabilities(cfg.Addresses))
	if err != nil {
		return nil, obstacles, err
	}
	if !cfg.fenceless {
		if err := newFence(tableName(cfg.Name)+"_check", addressesOf(targets), cfg.FenceTimeout).checkSupport(); err != nil {
			cfg.logger().Warn("no nf_tables: a frozen node is silenced later, by its guard", "err", err)
		}
	}
	return targets, obstacles, nil
}

func readKernel() ([]link, []kernelAddr, error) {
	links, err := readLinks()
	if err != nil {
		return nil, nil, err
	}
	have, _, err := readAddresses()
	return links, have, err
}

func addressesOf(targets []target) []netip.Addr {
	addrs := make([]netip.Addr, len(targets))
	for i, t := range targets {
		addrs[i] = t.Addr
	}
	return addrs
}

// A VIP holds the addresses of one cluster. Its methods may be called from
// any goroutine, before, while and after Run runs.
type VIP struct {
	cfg   Config
	log   *slog.Logger
	set   atomic.Pointer[addressSet] // replaced by the addressLoop alone
	guard *guardSupervisor

	fenceTime atomic.Int64 // see SetFenceTimeout

	// Wake the loops; room for one.
	wakeFence, wakeAddresses wait.Signal

	// Owned by fenceLoop.
	fence          *fence
	covers         []netip.Addr // the addresses that may be in the kernel, now or next
	retry          time.Time    // when to try again to have a fence
	deadline       int64        // the guard's
	releaseMessage releaseMessage
	repairLog      logLimiter
	open           bool // the lease stood at the last look
	answered       bool // and was one for answers

	// Owned by addressLoop.
	sockets        map[string]*linkSocket
	seenAt         time.Time
	nextCheck      time.Time
	holding        bool
	announces      schedule
	burstBegun     bool // for all addresses that are there
	defence        defence
	flapHistory    map[string]*flapHistory // of each interface
	readdLog       logLimiter
	look           addressLook             // the last one
	carrierLosses  uint64                  // of carriers
	additions      map[netip.Addr]addition // in this holding
	lister         addressLister
	rejected       map[netip.Addr]rejectedAddress // by the kernel
	scopes         map[netip.Addr]uint8           // of ours, see scopeOn
	subnetRoutes   map[subnet]netip.Addr          // with a route of ours, and for which address
	checkRequested bool                           // an event has asked for one
	checkDuration  time.Duration                  // the last one

	mu             sync.Mutex  // guards what is below
	nextSet        *addressSet // see SetAddresses; nil: no other
	rewatch        func()      // has watchKernel begin anew
	want           Desired
	offset         int64 // between the boot time and the monotonic clock when want came
	ending         bool
	dropPorts      []Port // replaced, never changed
	released       func(term uint64) []byte
	releaseVersion int // how often released was replaced
	loopState      loopState
	state          State
	changed        chan struct{}
	restart        bool               // of the announcements
	leaseStart     time.Time          // of the lease that want is part of
	contested      bool               // somebody else has claimed an address
	ownMACs        []net.HardwareAddr // the MACs of this machine
}

// releaseMessage is the word that the guard would give for a term.
type releaseMessage struct {
	term    uint64
	words   int
	message []byte
}

// loopState are what the two loops tell each other.
type loopState struct {
	fenced         bool // there is a kernel lease
	maybePassing   bool // it may be open for packets
	maybeAnswering bool // it may be open for answers
	passing        bool // it is open for packets
	answering      bool // it is open for answers
	noAddress      bool // no address is in the kernel
	addressesUp    bool // every address is there that can be, and at least one is
	announcing     bool // announcements may be on their way
	unfenced       bool // an address may be there without a kernel lease

	covered []netip.Addr // of which the guard and the kernel lease know; never changed, only replaced
}

// New checks as Check does and prepares to hold the addresses. It starts nothing.
func New(cfg Config) (*VIP, error) {
	targets, _, err := check(cfg)
	if err != nil {
		return nil, err
	}
	v := &VIP{
		cfg: cfg, log: cfg.logger(),
		wakeFence: wait.NewSignal(), wakeAddresses: wait.NewSignal(),
		sockets: map[string]*linkSocket{}, flapHistory: map[string]*flapHistory{}, additions: map[netip.Addr]addition{}, rejected: map[netip.Addr]rejectedAddress{}, scopes: map[netip.Addr]uint8{}, subnetRoutes: map[subnet]netip.Addr{},
		changed: make(chan struct{}),
	}
	v.fenceTime.Store(int64(cfg.FenceTimeout))
	v.set.Store(newAddressSet(cfg.Addresses, targets))
	v.loopState.noAddress, v.loopState.covered = true, v.set.Load().addrs
	v.state = State{Clear: true}
	command := cfg.Guard
	if command == nil {
		command = guardCommand
	}
	v.guard = &guardSupervisor{command: command, log: v.log, fd: -1, changed: v.guardChanged, ended: v.guardEnded, onAction: v.guardFired}
	return v, nil
}

// SetDesired says what should be from now on. It never waits; State tells when it has
// been done. Before Run, and after it, nothing is done.
func (v *VIP) SetDesired(w Desired) {
	v.mu.Lock()
	old, now := v.want, time.Now()
	if w.Hold && (!old.Hold || old.Term != w.Term || !now.Before(old.Until)) {
		v.leaseStart = now
	}
	v.want, v.offset = w, clockOffset()
	v.mu.Unlock()
	if old != w {
		v.wakeFence.Send()
	}
}

// GuardConns gives the guard the connections over which it shall say that this
// node has let go, if this node dies, and the words for it. It replaces what an
// earlier call gave. The files are the package's from now on, which closes
// them; at most 64 are used. They must be sockets. released is called for the term of a Desired,
// from a goroutine of Run, and must return at once.
func (v *VIP) GuardConns(conns []*os.File, released func(term uint64) []byte) {
	v.guard.setConns(conns)
	v.mu.Lock()
	v.released, v.releaseVersion = released, v.releaseVersion+1
	v.mu.Unlock()
	v.wakeFence.Send()
}

// Announce begins the announcements anew, if there is anything to announce. It
// is for news that only the caller has: that a partition of the network has
// healed. It never waits.
func (v *VIP) Announce() {
	v.mu.Lock()
	v.restart = true
	v.mu.Unlock()
	v.wakeAddresses.Send()
}

// State returns what is. It is the caller's copy.
func (v *VIP) State() State {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.state // Problems are replaced, never changed
	s.Conflicts = slices.Clone(s.Conflicts)
	return s
}

// Changed returns a channel that is closed at the next change of State, other
// than of its counters. Ask for it before State, or a change may be missed.
func (v *VIP) Changed() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.changed
}

// Run does what SetDesired says until ctx ends; then it lets go of everything. It
// begins with what an earlier process has left. It may be called once. An error
// says that something may be left; the addresses then end with their lifetime.
func (v *VIP) Run(ctx context.Context) error {
	gone, err := removeOwnAddresses(v.set.Load().addrs)
	if err != nil {
		return fmt.Errorf("remove what an earlier process left: %w", err)
	}
	if gone > 0 {
		v.log.Warn("removed addresses that an earlier process left", "count", gone)
	}
	// What began first ends last. The lease closes before the addresses go, and
	// the guard watches over both.
	late := context.WithoutCancel(ctx)
	guarding, endGuard := context.WithCancel(late)
	addressing, endAddresses := context.WithCancel(late)
	watching, endWatch := context.WithCancel(late)
	defer endWatch()
	defer endAddresses()
	defer endGuard()

	var guard, addresses, watch sync.WaitGroup
	v.fenceStep() // closed before anything can be added
	guard.Go(func() { v.guard.run(guarding) })
	watch.Go(func() { v.watchKernel(watching) })
	addresses.Go(func() { err = v.addressLoop(addressing) })

	v.fenceLoop(ctx)
	endAddresses()
	addresses.Wait()
	endWatch()
	watch.Wait()
	v.orderGuard(Desired{}, 0)
	endGuard()
	guard.Wait()
	v.guard.setConns(nil)
	return errors.Join(err, v.endFence())
}

func (v *VIP) endFence() error {
	if v.fence == nil {
		return nil
	}
	return v.fence.remove()
}

// currentDesired returns what is wanted and how long that lease still lasts; nothing if
// it does not stand.
func (v *VIP) currentDesired() (Desired, time.Duration) {
	v.mu.Lock()
	w, offset, ending := v.want, v.offset, v.ending
	v.mu.Unlock()
	if ending || !w.Hold {
		return w, 0
	}
	left := time.Until(w.Until)
	// The monotonic clock does not count while the machine is suspended, and the
	// lease does.
	if slept := clockOffset() - offset; slept > int64(time.Millisecond) {
		left -= time.Duration(slept)
	}
	return w, max(left, 0)
}

// clockOffset grows by the time that the machine is suspended.
func clockOffset() int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic("no monotonic clock: " + err.Error())
	}
	return bootTime() - ts.Nano()
}

// update changes the loops' state, and what the world sees of them.
func (v *VIP) update(change func(*loopState, *State)) {
	v.mu.Lock()
	before, wasClear := visibleOf(&v.state), v.state.Clear
	change(&v.loopState, &v.state)
	f, s := &v.loopState, &v.state
	s.Answering = f.maybeAnswering || f.announcing || f.unfenced
	s.Clear = f.noAddress && !f.maybePassing && !f.maybeAnswering
	held := f.addressesUp && (f.passing || !f.fenced) && !v.ending
	if held && !s.Held {
		s.Since = time.Now()
	}
	s.Held = held
	s.Fences = Fences{NFT: f.fenced, Guard: v.guard.isReady()}
	if visibleOf(s) != before {
		close(v.changed)
		v.changed = make(chan struct{})
	}
	if s.Clear && !wasClear {
		// The guard hears at once that it has nothing to take away any more.
		v.wakeFence.Send()
	}
	v.mu.Unlock()
}

type visibleState struct {
	term                            uint64
	held, answering, clear, carrier bool
	fences                          Fences
	readded, lapsed, conflicts      uint64
	repaired, guards, losses        uint64
	err                             string
}

func visibleOf(s *State) visibleState {
	w := visibleState{term: s.Term, held: s.Held, answering: s.Answering, clear: s.Clear, carrier: s.Carrier, fences: s.Fences, readded: s.Readded, lapsed: s.Lapsed, repaired: s.Repaired, guards: s.GuardEnds, losses: s.CarrierLosses}
	for _, c := range s.Conflicts {
		w.conflicts += c.Count
	}
	w.err = errorText(s.Err)
	for _, o := range s.Problems {
		w.err += "\n" + o.Why
	}
	return w
}

func (v *VIP) guardChanged() {
	v.update(func(*loopState, *State) {})
	v.wakeFence.Send()
}

func (v *VIP) guardEnded() { v.update(func(_ *loopState, s *State) { s.GuardEnds++ }) }

func (v *VIP) guardFired(r guardReport) {
	v.log.Warn("guard removed the virtual addresses: this process did not renew them in time", "times", r.Fired, "err", r.Err)
	v.wakeAddresses.Send()
}

// watchKernel wakes the loop of the addresses whenever the kernel reports a
// change of an interface, or of an address that is ours. What has changed is found by
// looking. Other addresses come and go by the thousand where kube-proxy runs.
func (v *VIP) watchKernel(ctx context.Context) {
	for ctx.Err() == nil {
		s, err := nl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR)
		if err != nil {
			v.log.Warn("no events of the kernel, looking every 250 ms", "err", err)
			wait.Sleep(ctx, time.Second)
			continue
		}
		watching, again := context.WithCancel(ctx)
		v.mu.Lock()
		v.rewatch = again
		v.mu.Unlock()
		_ = filterEvents(s.GetFd(), v.set.Load().addrs) // or we wake up for nothing
		stop := context.AfterFunc(watching, s.Close)
		for err == nil || errors.Is(err, unix.ENOBUFS) {
			var events []syscall.NetlinkMessage
			events, _, err = s.Receive()
			// An overflow means many events: one look does for all.
			if err != nil {
				v.lister.stale.Store(true)
			}
			if err != nil || slices.ContainsFunc(events, v.isRelevant) {
				v.wakeAddresses.Send()
			}
		}
		if stop() {
			s.Close()
			wait.Sleep(ctx, period)
		}
		again()
	}
}

// isRelevant reports whether an event may be about us.
func (v *VIP) isRelevant(event syscall.NetlinkMessage) bool {
	if event.Header.Type != unix.RTM_NEWADDR && event.Header.Type != unix.RTM_DELADDR {
		return true
	}
	if k, ok := parsePresent(event.Data); ok && !slices.Contains(v.set.Load().addrs, k.Prefix.Addr()) {
		return false
	}
	v.lister.stale.Store(true)
	return true
}
