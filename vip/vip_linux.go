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
	"time"

	"golang.org/x/sys/unix"

	"pen/internal/base/wait"
)

func addressesOf(targets []target) []netip.Addr {
	addrs := make([]netip.Addr, len(targets))
	for i, t := range targets {
		addrs[i] = t.Addr
	}
	return addrs
}

// A VIP holds the addresses of one cluster. Its methods may be called from any goroutine, before,
// during and after Run.
type VIP struct {
	cfg   Config
	log   *slog.Logger
	set   atomic.Pointer[addressSet] // replaced only by addressLoop
	guard *guardSupervisor
	table string // name of the fence's tables; set by Run before the loops start

	fenceTime atomic.Int64 // the fence timeout in nanoseconds, see SetFenceTimeout

	placements atomic.Pointer[[]placement] // replaced only by addressLoop
	forwarder  forwarder
	deflection deflection
	reach      reach
	kernelPath atomic.Pointer[KernelPath]
	conntrack  conntrackQueue

	// These wake the loops; each buffers one signal.
	wakeFence, wakeAddresses, wakeForwarder, wakeFilters wait.Signal

	renewals chan chan<- struct{} // asks fenceLoop for a step; it then closes the channel that it received

	// Owned by fenceLoop.
	fence          *fence
	renewalSocket  renewalSocket
	renewalProblem string // State.RenewalErr as last published
	gag            gag
	covers         []netip.Addr // the addresses that may be in the kernel, now or next
	retry          time.Time    // when to retry creating the fence
	deadline       int64        // the guard's deadline
	releaseMessage releaseMessage
	fencedPath     *KernelPath // the kernel path that fenceKernelPath last gave a deadline
	repairLog      logLimiter
	open           bool // the lease was valid at the last fenceStep
	answered       bool // the lease was valid and allowed answering at the last fenceStep

	// Owned by addressLoop.
	sockets        map[string]*linkSocket
	seenAt         time.Time
	nextCheck      time.Time
	holding        bool
	announces      schedule
	burstBegun     bool // a burst of announcements has begun for all present addresses
	defence        defence
	flapHistory    map[string]*flapHistory // by interface name
	readdLog       logLimiter
	look           addressLook             // result of the last check of the kernel's addresses
	carrierLosses  uint64                  // lost carriers, summed over the interfaces of the virtual addresses
	additions      map[netip.Addr]addition // the last addition of each address while it is held
	lister         addressLister
	rejected       map[netip.Addr]rejectedAddress // addresses that the kernel has refused to add
	subnetRoutes   map[subnet]netip.Addr          // the virtual address for which each subnet route was added
	checkRequested bool                           // an event has requested a check of the kernel's addresses
	checkDuration  time.Duration                  // how long the last check of the kernel's addresses took

	claimsMu sync.Mutex // guards claims; taken before mu
	// claims are locks that keep any other VIP on this machine from using the current and the pending
	// virtual addresses, until Run ends.
	claims addressClaims

	mu             sync.Mutex  // guards the fields below
	nextSet        *addressSet // the addresses from SetAddresses that are not in effect yet; nil: none
	rewatch        func()      // makes watchKernel resubscribe
	want           Desired
	offset         int64 // clockOffset when want was set
	ending         bool
	dropPorts      []Port // the ports given to DropPorts; the slice is replaced, never changed
	released       func(term uint64) []byte
	releaseVersion int // how often GuardConns has replaced the function in released
	loopState      loopState
	state          State
	changed        chan struct{}
	restart        bool               // restart the announcements
	leaseStart     time.Time          // start of the lease that want belongs to
	rivals         rivalClaims        // other machines' claims to the virtual addresses
	ownMACs        []net.HardwareAddr // the MACs of this machine; nil with Config.NoARP
}

// releaseMessage is the release message that the guard would send for a term.
type releaseMessage struct {
	term    uint64
	words   int
	message []byte
}

// loopState is the state that fenceLoop and addressLoop share.
type loopState struct {
	fenced         bool // the nftables fence exists
	maybePassing   bool // the fence may be open for packets
	maybeAnswering bool // the fence may be open for answers
	passing        bool // the fence is open for packets
	answering      bool // the fence is open for answers
	noAddress      bool // no virtual address is in the kernel, except for a trial by retryRejected
	addressesUp    bool // all addresses that this node can add are present, and at least one is
	announcing     bool // announcements may be in flight
	unfenced       bool // an address may be present without a fence

	deadline  int64        // the guard's deadline when the fence was last renewed
	cannotAsk error        // why the kernel refused the fence's requestRules, which a drain needs
	covered   []netip.Addr // the addresses that the guard and the fence know; replaced, never changed
}

// New runs the checks of Check and prepares to hold the addresses. Until Run has ended, New and
// SetAddresses refuse them to any other VIP on this machine. It starts nothing.
func New(cfg Config) (*VIP, error) {
	targets, _, err := check(cfg)
	if err != nil {
		return nil, err
	}
	links, have, err := readKernel()
	if err != nil {
		return nil, err
	}
	claims := addressClaims{}
	if err := claims.add(addressesOf(targets)); err != nil {
		return nil, err
	}
	v := &VIP{
		cfg:           cfg,
		claims:        claims,
		log:           cfg.logger(),
		renewals:      make(chan chan<- struct{}),
		wakeFence:     wait.NewSignal(),
		wakeAddresses: wait.NewSignal(),
		wakeForwarder: wait.NewSignal(),
		wakeFilters:   wait.NewSignal(),
		conntrack:     conntrackQueue{wake: wait.NewSignal()},
		sockets:       map[string]*linkSocket{},
		flapHistory:   map[string]*flapHistory{},
		additions:     map[netip.Addr]addition{},
		rejected:      map[netip.Addr]rejectedAddress{},
		subnetRoutes:  map[subnet]netip.Addr{},
		changed:       make(chan struct{}),
	}
	v.fenceTime.Store(int64(cfg.FenceTimeout))
	v.set.Store(newAddressSet(cfg.Addresses, targets))
	v.placements.Store(new(placementsOf(v.set.Load(), links, have)))
	v.forwarder.placements, v.reach.replied = v.placed, map[hopKey]time.Time{}
	v.loopState.noAddress, v.loopState.covered = true, v.set.Load().addrs
	v.state = State{Clear: true}
	command := cfg.Guard
	if command == nil {
		command = guardCommand
	}
	v.guard = &guardSupervisor{
		command:  command,
		log:      v.log,
		fd:       -1,
		changed:  v.guardChanged,
		ended:    v.guardEnded,
		onAction: v.guardFired,
	}
	return v, nil
}

// SetDesired sets the desired state. It does not wait; State shows when that state is reached. It has
// no effect on the kernel before or after Run.
func (v *VIP) SetDesired(w Desired) {
	v.mu.Lock()
	old, now := v.want, time.Now()
	if w.Hold && (!old.Hold || old.Term != w.Term || !now.Before(old.Until)) {
		v.leaseStart = now
	}
	v.want, v.offset = w, clockOffset()
	if len(v.rivals.pending) > 0 {
		v.wakeAddresses.Send()
	}
	v.mu.Unlock()
	if old != w {
		v.wakeFence.Send()
	}
}

// GuardConns gives the guard the connections on which to send the release message if this process
// dies, and the function that builds the message. Both replace what an earlier call gave. The
// package takes ownership of the files and closes them; they must be sockets, and at most 64 are
// used. released is called with the term of a Desired, from a goroutine of Run, and must not block.
func (v *VIP) GuardConns(conns []*os.File, released func(term uint64) []byte) {
	v.guard.setConns(conns)
	v.mu.Lock()
	v.released, v.releaseVersion = released, v.releaseVersion+1
	v.mu.Unlock()
	v.wakeFence.Send()
}

// State returns a copy of the current state.
func (v *VIP) State() State {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.state // Problems needs no copy: the slice is replaced, never changed
	s.Conflicts = slices.Clone(s.Conflicts)
	return s
}

// Changed returns a channel that is closed at the next change of State or of an address's interface.
// Changes of State.Announced, State.FenceTransactions and State.Connected alone do not count. Call it
// before State, or a change may be missed.
func (v *VIP) Changed() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.changed
}

// Run applies the desired state until ctx ends, then releases everything. It first removes what an
// earlier process left. It may be called once. After an error, addresses may remain until their
// lifetime expires.
func (v *VIP) Run(ctx context.Context) error {
	defer v.releaseClaims()
	gone, err := removeLeftAddresses(v.cfg.Route.Table, v.set.Load().addrs)
	if err != nil {
		return fmt.Errorf("remove what an earlier process left: %w", err)
	}
	if gone > 0 {
		v.log.Warn("removed addresses that an earlier process left", "count", gone)
	}
	claim, err := claimTable(v.cfg.Name)
	if err != nil {
		return err
	}
	defer claim.release()
	v.table = claim.name
	if v.table != tableName(v.cfg.Name) {
		v.log.Info("another cluster of this name uses this machine; using a separate nftables table", "table", v.table)
	}
	v.removeStaleTables(v.set.Load().addrs)
	if err := removeFilters(v.table); err != nil {
		v.log.Warn("cannot remove the tc filters that an earlier process may have left", "err", err)
	}
	v.warnOfDrainCopies(removeDrainCopies(v.table))
	// The goroutines outlive ctx, and are stopped in order: first the fence closes, then the addresses
	// are removed, then the tc filters, and the guard ends last.
	late := context.WithoutCancel(ctx)
	guarding, endGuard := context.WithCancel(late)
	addressing, endAddresses := context.WithCancel(late)
	watching, endWatch := context.WithCancel(late)
	defer endWatch()
	defer endAddresses()
	defer endGuard()

	v.forwarder.open(v.table)
	defer v.forwarder.close()
	v.deflection.open(v.table)
	defer v.deflection.close()
	v.renewalSocket = openRenewalSocket()
	defer v.renewalSocket.close()
	v.guard.slowToClose = v.renewalSocket.file
	var guard, addresses, watch sync.WaitGroup
	v.fenceStep() // create the fence before any address can be added
	guard.Go(func() { v.guard.run(guarding) })
	watch.Go(func() { v.watchKernel(watching) })
	watch.Go(func() { v.forwardLoop(watching) })
	watch.Go(func() { v.filterLoop(watching) })
	watch.Go(func() { v.conntrackLoop(watching) })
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
	v.gag.remove() // faster than having the kernel delete the gag's tables when their socket closes
	v.gag.disconnect()
	if v.fence == nil {
		return nil
	}
	return v.fence.remove()
}

// currentDesired returns the desired state and the time left on its lease; 0 if the lease is not
// valid.
func (v *VIP) currentDesired() (Desired, time.Duration) {
	v.mu.Lock()
	w, offset, ending := v.want, v.offset, v.ending
	v.mu.Unlock()
	if ending || !w.Hold {
		return w, 0
	}
	left := time.Until(w.Until)
	// The monotonic clock stops while the machine is suspended, but the lease keeps running out.
	if slept := clockOffset() - offset; slept > int64(time.Millisecond) {
		left -= time.Duration(slept)
	}
	return w, max(left, 0)
}

// clockOffset returns CLOCK_BOOTTIME minus CLOCK_MONOTONIC, which grows by the time that the
// machine is suspended.
func clockOffset() int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic("no monotonic clock: " + err.Error())
	}
	return bootTime() - ts.Nano()
}

// update applies change to the loops' state, and derives the public State from it.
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
		v.signalChange()
	}
	if s.Clear != wasClear {
		// Wake fenceLoop at once: the guard's deadline and the tables that block answers (the gag)
		// depend on whether an address is left.
		v.wakeFence.Send()
	}
	v.mu.Unlock()
}

// signalChange wakes those who wait on Changed. It is called with mu held.
func (v *VIP) signalChange() {
	close(v.changed)
	v.changed = make(chan struct{})
}

type visibleState struct {
	kernelPath                      bool
	term                            uint64
	held, answering, clear, carrier bool
	fences                          Fences
	readded, lapsed, conflicts      uint64
	repaired, guards, losses        uint64
	err                             string
}

func visibleOf(s *State) visibleState {
	w := visibleState{
		term:      s.Term,
		held:      s.Held,
		answering: s.Answering,
		clear:     s.Clear,
		carrier:   s.Carrier,
		fences:    s.Fences,
		readded:   s.Readded,
		lapsed:    s.Lapsed,
		repaired:  s.Repaired,
		guards:    s.GuardEnds,
		losses:    s.CarrierLosses,
	}
	for _, c := range s.Conflicts {
		w.conflicts += c.Count
	}
	w.kernelPath, w.err = s.KernelPath, errorText(s.Err)+"\n"+s.KernelPathErr+"\n"+s.FenceErr+"\n"+s.RenewalErr
	for _, o := range s.Problems {
		w.err += "\n" + o.Why
	}
	return w
}
