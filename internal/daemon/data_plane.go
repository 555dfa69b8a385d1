package daemon

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"pen/internal/base/reclaim"
	"pen/internal/base/ticks"
	"pen/internal/config"
	"pen/internal/host/cgroup"
	"pen/proxy"
	"pen/proxy/direct"
	"pen/state"
)

// assumedMemory stands in where the amount is unknown. It allows 10,000 connections.
const assumedMemory = 625 << 20

// limitHeap makes the garbage collector work harder before the process outgrows memory, which is 0 if
// unknown. Left alone, it lets the heap grow to twice what is in use. The rest is for sockets.
func limitHeap(memory int64) {
	if memory > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memory / 3 * 2)
	}
}

// reclaimMemory runs until ctx ends. A simulated node shares its heap with others, and leaves it alone.
func (d *daemon) reclaimMemory(ctx context.Context) {
	if d.host.Traffic == nil {
		reclaim.Run(ctx, d.proxy.Load)
	}
}

// proxyOptions are the data plane's options.
func (d *daemon) proxyOptions(plan *config.Plan) proxy.Options {
	local := d.local.Load()
	o := proxy.Options{
		Log:                d.log,
		Propose:            d.committer.record,
		Clock:              d.clock,
		Files:              d.files.forTraffic(len(plan.View.Services)),
		Memory:             cmp.Or(memoryLimit(), assumedMemory),
		Virtual:            virtualAddrs(local),
		Standby:            local.HasHolder(),
		CheckOnStandby:     true,
		StartImpaired:      local.Clustered(),
		OnServerTransition: d.onServerTransition,
		CPUs:               cgroup.CPUQuota().CPUs(runtime.NumCPU()),
	}
	o.StartWithClosedTargets = d.predecessor == nil // an old process can go on serving them
	if d.host.Traffic != nil {
		o.Network = d.host.Traffic
		o.CPUs = 1
	}
	d.predecessor.inherit(&o)
	return o
}

// reconcile applies every new view to the data plane. Changes made on this node are applied by
// Change itself; this loop handles all else that is committed, such as server failures. It also
// retries what could not be applied, since a file or a port may become available.
func (d *daemon) reconcile(ctx context.Context) error {
	for {
		changed := d.state.Watch()
		d.clock.At(time.Now()) // lets the clock catch up with a new command
		d.configure()
		d.commands.NoteView()
		var retry <-chan time.Time
		if d.configureFailure() != nil {
			retry = time.After(ticks.Until(serviceCheckInterval))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-d.wakeup:
		case <-retry:
		}
	}
}

// configure applies the current view to the data plane, once the settings are known, and logs a
// new failure.
func (d *daemon) configure() {
	if d.Ready() != nil || !d.hasListeners() {
		return
	}
	err := d.applyState()
	d.hooks.configured(err)
	last := d.applyErr.Swap(&err)
	if err != nil && !isSameFailure(last, err) {
		d.log.Error("cannot apply the settings", "err", err)
	}
}

// configureFailure returns why the data plane has not taken all settings, or nil.
func (d *daemon) configureFailure() error {
	if err := d.applyErr.Load(); err != nil {
		return *err
	}
	return nil
}

// isSameFailure reports whether err only repeats last, a value of daemon.applyErr.
func isSameFailure(last *error, err error) bool {
	return last != nil && fmt.Sprint(*last) == fmt.Sprint(err)
}

// applyChange is applyState after a change. It does not blame the change for last, the value of
// daemon.applyErr before it.
func (d *daemon) applyChange(last *error) error {
	if err := d.applyState(); !isSameFailure(last, err) {
		return err
	}
	return nil
}

// applyState applies the current view to the data plane.
func (d *daemon) applyState() error {
	if !d.hasListeners() {
		return nil
	}
	d.change.Lock()
	defer d.change.Unlock()
	return d.configureDataPlane(d.state.View())
}

// configureDataPlane applies v to the proxy and to direct server return. The kernel is told to drop
// a directly forwarded port before that port's listener closes.
func (d *daemon) configureDataPlane(v *state.View) error {
	local := d.local.Load()
	d.hooks.dropPorts(kernelDropPorts(local, v))
	err := d.proxy.Configure(d.revisions.WithFiles(d.host.files(v)), d.proxyLocal())
	var all []direct.Service
	for _, s := range v.Services {
		if c, ok := directService(local, s); ok && d.proxy.DirectServers(&c) {
			all = append(all, c)
		}
	}
	d.direct.Configure(all)
	return err
}

// hasListeners reports whether this node serves clients. A witness has no listeners, and needs none
// of their prerequisites.
func (d *daemon) hasListeners() bool { return !d.witness }
