package logs

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/config"
	"pen/internal/spool"
	"pen/proxy"
)

// Clients are what this node writes down of clients: the request log of the original,
// and the access log. Nobody who serves clients waits for either.
type Clients struct {
	log    *slog.Logger
	stderr io.Writer
	refuse func(file string) error // why a file may not be a log
	watch  func(proxy.Hooks)       // nil: nothing is told yet
	format accessFormat

	request, access clientLog

	mu      sync.Mutex // held by one change at a time
	running sync.WaitGroup
}

// clientLog is one of the two logs.
type clientLog struct {
	name   string // its word
	spool  atomic.Pointer[spool.Spool]
	counts spool.Counts

	// Guarded by Clients.mu.
	target  string         // as the word said
	closing []*spool.Spool // that may not be done yet
}

const (
	openTime   = 2 * time.Second // for a file, which may be on a disk that does not answer
	flushTime  = time.Second     // at the end, and for what a log that is left has taken
	maxHanging = 4               // logs of before that may hang in a write
)

// NewClients writes nothing down yet. refuse tells why a file may not be a log.
func NewClients(log *slog.Logger, stderr io.Writer, refuse func(string) error) *Clients {
	c := &Clients{log: log, stderr: stderr, refuse: refuse}
	c.request.name, c.access.name = "log", "access_log"
	return c
}

// Change is a change of the logs that has been prepared.
type Change struct {
	logs    *Clients
	json    bool // as the lines of the access log will look
	targets []logTarget
}

// logTarget is where a log will go.
type logTarget struct {
	*clientLog
	target string
	to     spool.Target // nil: nowhere
}

// Prepare opens what the settings name and the logs do not have yet. Nothing is
// written there before use; discard undoes it.
func (c *Clients) Prepare(ctx context.Context, want *config.Local) (*Change, error) {
	return c.prepareWith(ctx, want, func(_ *logTarget, err error) error { return err })
}

// prepareWith asks without what is to be done when a log can not be opened.
func (c *Clients) prepareWith(ctx context.Context, want *config.Local, without func(*logTarget, error) error) (*Change, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o := &Change{logs: c, json: want.AccessJSON}
	for _, t := range []logTarget{{clientLog: &c.request, target: want.Log}, {clientLog: &c.access, target: want.AccessLog}} {
		if t.target == t.clientLog.target {
			continue
		}
		if err := c.openTarget(ctx, &t); err != nil {
			if err = without(&t, err); err != nil {
				o.Discard()
				return nil, err
			}
		}
		o.targets = append(o.targets, t)
	}
	return o, nil
}

// countHanging forgets the spools that are done and counts the others that should be.
func (c *clientLog) countHanging() int {
	var left []*spool.Spool
	n := 0
	for _, s := range c.closing {
		select {
		case <-s.Done():
			continue
		default:
		}
		left = append(left, s)
		if s != c.spool.Load() {
			n++
		}
	}
	c.closing = left
	return n
}

// SetNode names the node of a cluster in each line of the access log.
func (c *Clients) SetNode(name string) { c.format.node = name }

// Discard closes what was opened.
func (c *Change) Discard() {
	for _, t := range c.targets {
		if t.to != nil {
			_ = t.to.Close() // nothing was written
		}
	}
	c.targets = nil
}

// Commit makes the change. What the logs have taken until now goes where they went.
func (c *Change) Commit() {
	l := c.logs
	l.mu.Lock()
	defer l.mu.Unlock()
	l.format.json.Store(c.json)
	for _, t := range c.targets {
		l.switchTarget(t)
	}
	c.targets = nil
	l.updateHooks()
}

// switchTarget makes a log go elsewhere from now on. The caller holds mu.
func (c *Clients) switchTarget(t logTarget) {
	g, before := t.clientLog, t.spool.Load()
	g.target = t.target
	var next *spool.Spool
	if t.to != nil {
		next = spool.New(t.to, &g.counts, c.errorLogger(g.name, t.target))
		g.closing = append(g.closing, next)
		c.running.Go(func() { next.Run(before, flushTime) })
	}
	g.spool.Store(next)
	if before != nil {
		before.Close(time.Now().Add(flushTime))
	}
}

// errorLogger says when a log can not be written, and when it can again.
func (c *Clients) errorLogger(name, target string) func(error) {
	return func(err error) {
		if err != nil {
			c.log.Warn("log can not be written: lines are lost, see counters", "log", name, "target", target, "err", err)
			return
		}
		c.log.Info("log is written again", "log", name, "target", target)
	}
}

// updateHooks has the data plane say what the logs want to know. The caller holds mu.
func (c *Clients) updateHooks() {
	if c.watch == nil {
		return
	}
	var w proxy.Hooks
	if c.request.target != "" {
		w.OnRequest = c.writeRequest
		if config.NetworkLog(c.request.target) {
			w.OnRequest = c.sendRequest
		}
	}
	if c.access.target != "" {
		w.OnClose = c.writeAccess
	}
	c.watch(w)
}

// Attach begins to write down what the data plane tells.
func (c *Clients) Attach(watch func(proxy.Hooks)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watch = watch
	c.updateHooks()
}

// Reopen opens files again, for who has renamed them, and looks for the host of a
// network log again. What can not be opened stays as it is.
func (c *Clients) Reopen(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var errs []error
	for _, g := range []*clientLog{&c.request, &c.access} {
		if k := c.kind(g, g.target); k != logFile && k != logHost {
			continue
		}
		t := logTarget{clientLog: g, target: g.target}
		if err := c.openTarget(ctx, &t); err != nil {
			errs = append(errs, err)
			continue
		}
		c.switchTarget(t)
	}
	return errors.Join(errs...)
}

// OpenAtStart opens the logs that the settings name, as far as they are not open. Clients are
// served also where they can not be written down.
func (c *Clients) OpenAtStart(ctx context.Context, local *config.Local) error {
	opened, err := c.prepareWith(ctx, local, c.deferOpening)
	if err == nil {
		opened.Commit()
	}
	return err
}

// OpenBeforeJail is OpenAtStart for what is not in the file system. It comes before the process goes
// into its jail and becomes another user; the files come after that, because they are opened again
// later.
func (c *Clients) OpenBeforeJail(ctx context.Context, local *config.Local) error {
	return c.OpenAtStart(ctx, c.nonFileTargets(local))
}

// Files are those that the settings name for the logs.
func (c *Clients) Files(local *config.Local) (all []string) {
	if c.kind(&c.request, local.Log) == logFile {
		all = append(all, local.Log)
	}
	if c.kind(&c.access, local.AccessLog) == logFile {
		all = append(all, local.AccessLog)
	}
	return all
}

// nonFileTargets is what of the logs is not in the file system.
func (c *Clients) nonFileTargets(local *config.Local) *config.Local {
	var first config.Local
	if c.kind(&c.request, local.Log) == logHost {
		first.Log = local.Log
	}
	if c.kind(&c.access, local.AccessLog) != logFile {
		first.AccessLog = local.AccessLog
	}
	return &first
}

// Close writes what is left, for a moment at most. It comes when nobody is told
// any more.
func (c *Clients) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	end := time.Now().Add(flushTime)
	done := make(chan struct{})
	for _, g := range []*clientLog{&c.request, &c.access} {
		if s := g.spool.Swap(nil); s != nil {
			s.Close(end)
		}
	}
	go func() { c.running.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(time.Until(end)):
	}
}

// put hands a line over. Whoever finds the log closed finds its successor.
func (c *clientLog) put(line []byte) {
	for s := c.spool.Load(); s != nil && !s.Put(line); s = c.spool.Load() {
	}
}

// EachCount tells how many lines were written and lost, for the logs that are in use, or were.
func (c *Clients) EachCount(tell func(log string, written, lost uint64)) {
	for _, g := range []*clientLog{&c.request, &c.access} {
		written, lost := g.counts.Written.Load(), g.counts.Lost.Load()
		if g.spool.Load() == nil && written+lost == 0 {
			continue
		}
		tell(map[*clientLog]string{&c.request: "request_log", &c.access: "access_log"}[g], written, lost)
	}
}
