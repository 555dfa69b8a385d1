// Package daemon is the running pen: it builds the parts, introduces them to
// each other, carries out what the control port asks, and takes everything down
// again in reverse.
//
// It promises that nothing is half done: a start either serves, or says why not
// and leaves nothing behind but an empty data directory, and a change either
// holds with all its parts, or the old settings go on.
package daemon

import (
	"context"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"pen/cluster"
	"pen/internal/commands"
	"pen/internal/config"
	"pen/internal/control"
	"pen/internal/direct"
	"pen/internal/dns"
	"pen/internal/logs"
	"pen/internal/metrics"
	"pen/internal/notify"
	"pen/internal/systemd"
	"pen/internal/web"
	"pen/proxy"
	"pen/state"
)

// daemon is one running pen.
type daemon struct {
	log          *slog.Logger
	logOutput    *logs.Output
	syslog       *logs.Syslog // nil: the log goes to stderr
	logs         *logs.Clients
	files        files
	state        stateStore
	clock        *state.Clock // of the state
	node         node
	cluster      *cluster.Node // nil: this node stands alone
	file         *fileSettings
	commands     *commands.Handler
	proxy        *proxy.Proxy
	direct       *direct.Forwarder
	control      *control.Server
	metrics      *metrics.Server
	web          *web.Server
	dnsRefresher *dns.Refresher
	pid          pidFile

	serversNotifier *notify.Servers // nil: nobody is told of servers

	signalCh <-chan os.Signal // signals; see catchSignals

	sdNotifier *systemd.Notifier // nil: no service manager listens

	toSyslog    bool                      // the log is the system's
	program     string                    // the file of which an upgrade is a new version
	predecessor *predecessor              // whose place this process takes; nil: nobody's
	successor   atomic.Pointer[successor] // who has taken the place of this process; nil: nobody
	handingOver atomic.Bool               // somebody is about to, or has

	startedAsRoot  bool
	upgrade        memberUpgrade // of a member of a cluster
	upgradeWaiting chan struct{} // gets something when it has to wait; room for one
	restarting     atomic.Bool   // this process ends for the new program

	version string
	started time.Time

	// end stops the process in good order. It may be called more than once.
	end context.CancelFunc

	// wakeup asks for a look at the state; room for one.
	wakeup chan struct{}

	witness bool // this node votes, and serves nobody

	local atomic.Pointer[config.Local] // never changed, only replaced, under change

	// change is held while a change is checked, and while one is applied. Nobody waits for others with it.
	change sync.Mutex

	reloadMu  sync.Mutex   // held while the file is read again
	lastLocal config.Local // what the file asked of this process when it was last read; guarded by reloadMu
}

// serve runs the parts until ctx ends or one of them fails, then lets
// connections finish if that was asked for, and stops everything. The log ends
// last.
func (d *daemon) serve(ctx context.Context) error {
	logging, quiet := context.WithCancel(context.WithoutCancel(ctx))
	var last sync.WaitGroup
	last.Go(func() { d.logOutput.Run(logging) })
	defer last.Wait()
	defer quiet()
	// The parts outlive ctx by the time that draining takes.
	parts, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	group, parts := errgroup.WithContext(parts)
	group.Go(func() error { return d.node.run(parts) })
	group.Go(func() error { return d.proxy.Run(parts) })
	group.Go(func() error { return d.reconcile(parts) })
	group.Go(func() error { d.commands.Run(parts); return nil })
	group.Go(func() error { return d.signals(parts) })
	group.Go(func() error { return d.runAsSuccessor(parts) })
	if m, ok := d.node.(*member); ok {
		group.Go(func() error { d.runUpgrade(parts, m); return nil })
	}
	// These end where another process takes over, although connections are left.
	front, stopFront := context.WithCancel(parts)
	defer stopFront()
	group.Go(func() error { return d.direct.Run(front) }) // it has no connections: frames would be sent on twice
	group.Go(func() error { d.dnsRefresher.Run(front); return nil })
	group.Go(func() error { d.pid.run(front); return nil })
	group.Go(func() error { return d.runSDNotify(front) })
	group.Go(func() error { return d.control.Run(front) })
	group.Go(func() error { return d.metrics.Run(front) })
	group.Go(func() error { return d.web.Run(front) })
	if d.serversNotifier != nil {
		group.Go(func() error { return d.serversNotifier.Run(front) })
	}
	select {
	case <-ctx.Done():
		if d.retire(parts, stopFront) {
			break
		}
		if d.restarting.Load() && !d.hasDropped() {
			d.sdNotifier.SetPhase(systemd.PhaseReloading, "restarting with the new program")
		} else {
			d.logStop(ctx)
			d.sdNotifier.SetPhase(systemd.PhaseStopping, "stopping")
		}
		d.node.shutdown(parts)
	case <-parts.Done():
		d.abortOnError(context.Cause(parts))
	}
	stop()
	return group.Wait()
}
