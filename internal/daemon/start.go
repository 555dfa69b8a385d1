package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"pen/internal/admin/commands"
	"pen/internal/admin/control"
	"pen/internal/admin/metrics"
	"pen/internal/admin/web"
	"pen/internal/base/wait"
	"pen/internal/config"
	"pen/internal/host/background"
	"pen/internal/host/systemd"
	"pen/internal/node/logs"
	"pen/internal/node/privileges"
	"pen/internal/node/self"
	"pen/proxy"
	"pen/proxy/direct"
	"pen/state"
)

// Config is what Run needs.
type Config struct {
	Line    *config.CommandLine
	Version string
	Stdout  io.Writer // replies of -O and of the file
	Stderr  io.Writer // the log in the foreground

	// Foreground keeps pen in the foreground regardless of the settings, for a caller that supervises
	// this process.
	Foreground bool
	// Serving is called once, when everything is open. It may be nil.
	Serving func()
	// ForceExit ends the process. It is called if a start does not return soon after ctx has ended:
	// reading a long file or a hanging disk can not be interrupted. If nil, Run waits.
	ForceExit func()
	// Host is zero, except in a simulation.
	Host Host

	toSyslog bool // this process runs in the background and logs to syslog
}

// Run does what the command line asks until ctx, a signal or the control port ends it. Without -f it
// starts the background process instead, and returns when that process serves. A failed start leaves
// nothing behind but an empty data directory. If the background process fails to start, the process
// that the operator started reports the error.
func Run(ctx context.Context, c Config) error {
	limitHeap(memoryLimit())
	parent, err := background.NewParent()
	if err != nil {
		return err
	}
	started := c.watchStart(ctx)
	defer started()
	file := readStart(c.Line.Local.File)
	from := startedByPredecessor()
	if !parent.Waits() {
		foreground, listening := peekSettings(c.Line, file)
		foreground = foreground || c.Foreground
		switch {
		case !listening:
			for _, e := range file.Warnings { // one may explain it, such as a comment that hides the file's lines
				fmt.Fprintln(c.Stderr, config.SecretsOf(nil).HideError(e))
			}
			from.refuse(ErrNothingToDo)
			return ErrNothingToDo
		case from != nil: // the old process has detached already, if that was wanted
			c.toSyslog = !foreground
		case !foreground && file.Stream:
			return errPipeInBackground
		case !foreground:
			// From here on a signal must not force this process to exit, see watchStart. The background
			// process does the start, and has a watch of its own.
			started()
			return background.Start(ctx)
		}
	}
	if serving := c.Serving; serving != nil {
		c.Serving = func() { started(); serving() }
	} else {
		c.Serving = started
	}
	if err := run(ctx, c, file, parent, from); err != nil {
		if !parent.Waits() {
			return err
		}
		parent.Fail(errors.New(config.SecretsOf(nil).HideError(err)))
		return ErrReported
	}
	return nil
}

// startAbortGrace is how long a start may take to return after ctx has ended.
const startAbortGrace = time.Second

// watchStart calls ForceExit if ctx ends and done is not called within startAbortGrace. The data on
// disk survives such an exit.
func (c *Config) watchStart(ctx context.Context) (done func()) {
	starting, done := context.WithCancel(context.WithoutCancel(ctx))
	if c.ForceExit != nil {
		context.AfterFunc(ctx, func() {
			if wait.Sleep(starting, startAbortGrace) {
				c.ForceExit()
			}
		})
	}
	return done
}

// Errors that Run's caller handles specially.
var (
	// ErrReported ends a background process whose parent tells the operator why.
	ErrReported = errors.New("the start failed, as reported")
	// ErrNothingToDo is what an empty command line gets.
	ErrNothingToDo = errors.New("no address to listen on: name one, or a file with -F")

	// The background process would find the stream empty.
	errPipeInBackground = errors.New("settings from a pipe are read only once: use -f, or name a file with -F")
)

func run(ctx context.Context, c Config, file startFile, parent *background.Parent, from *predecessor) (err error) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	signalCh, stopSignals := catchSignals()
	defer stopSignals()
	d := &daemon{
		signalCh: signalCh, end: end, file: &fileSettings{line: c.Line}, version: c.Version, started: time.Now(),
		logOutput: logs.NewOutput(c.Stderr, 0), wakeup: wait.NewSignal(), hooks: noHooks, host: c.Host,
	}
	d.log = d.logOutput.Logger
	d.file.machine = d.host.machine(ctx).Faults()
	d.startedAsRoot = os.Geteuid() == 0
	d.program, d.toSyslog = programFile(), c.toSyslog || parent.Waits()
	d.predecessor, err = findPredecessor(ctx, from, c.Line.Takeover)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			d.predecessor.refuse(err)
		}
	}()
	d.logOutput.SetPreface(func() { d.log.Info("pen starts", "version", d.version, "file", c.Line.Local.File) })
	d.sdNotifier, d.sdUpdate = systemd.NewNotifier(d.log), wait.NewSignal()
	d.logs = logs.NewClients(d.log, c.Stderr, func(file string) error {
		return commands.CheckNotDataDir(d.local.Load().DataDir, file)
	})
	plan, err := d.firstPlan(ctx, c, file)
	if err != nil {
		// `systemctl status` often misses the log of a process that exits so quickly.
		d.sdNotifier.SetPhase(systemd.PhaseStopping, err.Error())
		return err
	}
	plan.Local.Mentioned = plan.Mentioned
	d.lastLocal = plan.Local
	d.applyLocal(plan.Local)
	if err := d.open(ctx, plan, parent, c.Serving); err != nil || !d.restarting.Load() {
		return err
	}
	if d.host.Restart != nil {
		d.host.Restart()
		return nil
	}
	return d.becomeNewProgram()
}

// open opens everything in the order of the original's start, serves, and takes
// everything down in reverse.
func (d *daemon) open(ctx context.Context, plan *config.Plan, parent *background.Parent, serving func()) (err error) {
	local := d.local.Load()
	who, err := privileges.Lookup(local.User)
	if err != nil {
		return err
	}
	d.witness = self.Witness(local)
	if err := d.reserveFiles(local, plan.View); err != nil {
		return err
	}
	openNode := d.openStandalone
	if local.Clustered() {
		openNode = d.openMember
	}
	if err := openNode(plan); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.state.Close()) }()
	seed, err := d.node.firstCommand(plan)
	if err != nil {
		return err
	}
	d.logUnresolved(plan.Unresolved)
	defer d.closePorts()
	if err := d.openPorts(ctx, seed, local, who); err != nil {
		return err
	}
	if d.toSyslog {
		d.syslog = logs.ConnectSyslog() // before the chroot, which has no /dev/log
	}
	defer d.logs.Close()
	if err := d.logs.OpenBeforeJail(ctx, local); err != nil {
		return err
	}
	d.createUserFiles(local, who)
	if err := d.dropPrivileges(local, who, plan.View); err != nil {
		return err
	}
	if err := d.logs.OpenAtStart(ctx, local); err != nil {
		return err
	}
	d.pid.path = local.PidFile
	if d.predecessor == nil {
		d.pid.writeAtStart(d.log)
	}
	defer d.removePidFile()
	if err := d.node.start(ctx, seed); err != nil {
		return err
	}
	if err := d.awaitTurn(); err != nil {
		return err
	}
	if err := d.detach(parent); err != nil {
		return err
	}
	d.logOutput.SetPreface(func() {}) // the next line replaces the preface
	d.log.Info("pen serves", "version", d.version, "file", d.file.line.Local.File)
	if d.host.Control != nil {
		d.host.Control(d.commands.Handle)
	}
	serving()
	return d.serve(ctx)
}

// setNode makes this process a standalone node or a member.
func (d *daemon) setNode(n node, c committer, s stateStore) {
	d.node = n
	d.committer = c
	d.state = s
	d.clock = state.NewClock(func() state.Time { return s.View().Time })
	d.file.state = s
	d.file.clock = d.clock
	d.file.local = &d.local
	d.file.revisions = &d.revisions
	d.file.log = d.log
}

// build creates the components and connects them to the state and to each other. It opens nothing.
// mayForward is direct.Options.Allowed; leads reports whether this node looks up server names.
func (d *daemon) build(o proxy.Options, mayForward func() (packets, answers bool), leads func() bool) {
	d.leads = leads
	d.dnsRefresher, d.discoverer = d.newDNSRefresher(leads), d.newDiscoverer(leads)
	d.openServersNotifier(d.local.Load())
	d.revisions.Keys = d.certificates
	o.Issued = d.certificates.Issued
	d.proxy = proxy.New(o)
	d.direct = direct.New(direct.Options{Log: d.log, Allowed: mayForward})
	d.commands = commands.New(commands.Config{
		Daemon:       d,
		Log:          d.log,
		Version:      d.version,
		Started:      d.started,
		State:        d.state,
		Clock:        d.clock,
		Proxy:        d.proxy,
		Direct:       d.direct,
		Certificates: d.certificates,
		Revisions:    &d.revisions,
		Discoverer:   d.discoverer,
		Conflicts:    d.file.conflicts,
		Faults:       d.faults,
		SharedLines:  d.file.sharedLines,
		ExamineFiles: d.examineFiles,
		TextSecrets:  d.file.textSecrets,
		Routing:      d.host.Routing,
		SkipProbes:   d.host.Traffic != nil,
	})
	d.control = control.New(control.Options{
		Handler: d.commands.Handle, Allow: d.controlACLPermits, Inherited: d.predecessor.controlSockets(), Takeover: d.takeoverHandler(), Log: d.log,
		LogFilter: d.commands.LogFilter,
	})
	d.metrics = metrics.New(metrics.Options{
		Collect: d.commands.CollectMetrics, Allow: d.controlACLPermits, Inherited: d.predecessor.metricsSockets(), Log: d.log,
	})
	d.web = web.New(web.Options{
		Node:      d.commands,
		Metrics:   d.metrics.ServeMetrics,
		Tokens:    d.control.Tokens,
		Allow:     d.controlACLPermits,
		Inherited: d.predecessor.webSockets(),
		Log:       d.log,
	})
	d.logs.Attach(d.proxy.SetHooks)
	d.applyLocal(*d.local.Load()) // again, now that there is a proxy
}

// detach switches the log to syslog and lets the waiting parent process exit.
func (d *daemon) detach(p *background.Parent) error {
	if !d.toSyslog {
		return nil
	}
	d.logOutput.ToSyslog(d.syslog)
	return p.Ready()
}
