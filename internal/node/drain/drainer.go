package drain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
	"pen/internal/node/holder"
	"pen/internal/node/records"
	"pen/proxy"
)

// Why a drain ends before its last connection.
var (
	errTimeUp  = errors.New("its time is up")
	errAskedTo = errors.New("asked to")
)

// A Drainer keeps this node's connections when the addresses move to another. It is a holder.Drain,
// and safe for concurrent use.
type Drainer struct {
	cfg       *Config
	forwarder *forwarder
	obstacles obstacles
	wake      wait.Signal    // the drain may have to end
	finished  wait.Broadcast // it has

	steps     sync.Mutex // held through each step of a drain; guards what follows
	list      list
	successor cluster.ID  // of the move that is prepared; zero: none is
	expiry    *time.Timer // calls that move off
	grants    grants      // of the drain in progress

	mu     sync.Mutex // guards what follows; never held while waiting
	status Status
	limit  *time.Duration // see Shorten; nil: Config.Limit applies
	abort  error          // see Abort; nil: the drain may go on
}

// New returns a Drainer. It starts nothing.
func New(c Config) *Drainer {
	d := &Drainer{
		cfg: &c, obstacles: obstacles{Config: &c}, list: list{Config: &c},
		wake: wait.NewSignal(),
	}
	d.forwarder = newForwarder(&c, func() bool { return d.Status().Draining })
	d.expiry = time.AfterFunc(time.Hour, d.CallOff) // Prepare sets the time
	d.expiry.Stop()
	return d
}

// Receiver returns what receives the tables of the other nodes.
func (d *Drainer) Receiver() records.Receiver { return d.forwarder }

// Run does the background work until ctx ends.
func (d *Drainer) Run(ctx context.Context) {
	var parts sync.WaitGroup
	parts.Go(func() { d.forwarder.run(ctx) })
	d.obstacles.run(ctx)
	parts.Wait()
}

// Prepare is called before this node's lease ends for a transfer. It has the successor forward the
// packets of this node's connections, and of the nodes that still drain. If that fails, the move
// resets them. It returns an error only if there are connections and the time has run out, since
// another attempt may then keep them. Lasting obstacles are logged.
func (d *Drainer) Prepare(ctx context.Context, successor cluster.ID) error {
	if d.cfg.Kernel == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, d.cfg.prepareTime(ctx, d.cfg.Traffic.ConnsLeft()+int(d.forwarder.flows.Load())))
	defer cancel()
	if !d.awaitOwnTerm(ctx) {
		d.passOn(ctx, successor)
		if !d.cfg.Role().Holds() { // the term may have begun meanwhile
			return nil
		}
	}
	d.steps.Lock()
	defer d.steps.Unlock()
	d.expiry.Stop()
	m := move{Others: d.forwarder.awaitSettled(ctx)}
	var left int
	var err error
	if d.timeLimit() > 0 {
		if left, err = d.publish(ctx, successor); err == nil {
			// Another drain may have ended meanwhile, and the successor would wait for its list.
			m = move{From: d.cfg.Self, Listening: d.list.listening, Others: d.forwarder.expected().Others}
		}
	}
	if !m.From.IsZero() || len(m.Others) > 0 {
		_, refused := d.cfg.ask(ctx, successor, request{Expect: &m})
		err = cmp.Or(err, refused)
	}
	if late := ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded); err != nil && late && left+len(m.Others) > 0 {
		d.unprepare()
		return fmt.Errorf("%s was not ready in time to keep the open connections", d.cfg.name(successor))
	}
	if err != nil {
		d.cfg.Log.Warn("the move will reset this node's connections", "to", d.cfg.name(successor), "why", err)
	}
	if err != nil || m.From.IsZero() {
		d.unprepare()
		return nil
	}
	d.successor = successor
	d.expiry.Reset(d.cfg.moveTimeout())
	// Before the node stops holding, so that it never looks ready to be switched off in between.
	d.cfg.Report.SetDraining(d.cfg.Traffic.ConnsLeft())
	return nil
}

// awaitOwnTerm reports whether this node holds the addresses. If they are on their way here, it
// gives the term a moment to begin: one that began after Prepare would lose its clients. The wait
// outlasts one of the polls by which a drained leader learns that it may take them after all.
func (d *Drainer) awaitOwnTerm(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, holder.EligibilityPoll(d.cfg.HeartbeatTimeout())*3/2)
	defer cancel()
	_ = wait.Until(ctx, time.Millisecond, func() bool {
		return d.cfg.Role().Holds() || d.forwarder.expected().From.IsZero()
	})
	return d.cfg.Role().Holds()
}

// passOn is Prepare for a leader that has not taken the addresses, as when it was drained while they
// were on their way. The successor must expect what this node did.
func (d *Drainer) passOn(ctx context.Context, successor cluster.ID) {
	m := d.forwarder.expected()
	if d.Status().Draining {
		m.Others = append(m.Others, d.cfg.Self)
	}
	if len(m.Others) == 0 {
		return
	}
	if _, err := d.cfg.ask(ctx, successor, request{Expect: &m}); err != nil {
		d.cfg.Log.Warn("the move will reset the last holder's connections", "to", d.cfg.name(successor), "why", err)
	}
}

// publish sends the first list, and returns the number of connections.
func (d *Drainer) publish(ctx context.Context, successor cluster.ID) (left int, err error) {
	d.update(func() { d.abort = nil })
	if err := d.cfg.Unfit(); err != nil {
		return 0, err
	}
	if err := d.list.open(); err != nil {
		return 0, err
	}
	if left, err = d.list.refresh(); err != nil {
		return 0, err
	}
	return left, d.cfg.Table.Confirm(ctx, successor)
}

// CallOff undoes Prepare after a transfer has failed. It does not wait for another step, which
// replaces or uses the preparation anyway.
func (d *Drainer) CallOff() {
	if !d.steps.TryLock() {
		return
	}
	defer d.steps.Unlock()
	if !d.successor.IsZero() {
		d.unprepare()
	}
}

func (d *Drainer) unprepare() {
	d.successor = cluster.ID{}
	d.list.close()
	d.cfg.Report.SetDraining(-1)
}

// Begin implements holder.Drain. It stops accepting clients and sends the final list.
func (d *Drainer) Begin(ctx context.Context) bool {
	d.steps.Lock()
	defer d.steps.Unlock()
	if d.successor.IsZero() {
		return false
	}
	left, err := d.begin(ctx)
	return d.began(ctx, left, err)
}

// began records how the start of a drain has gone, and reports whether there is one.
func (d *Drainer) began(ctx context.Context, left int, err error) bool {
	if err != nil && ctx.Err() == nil {
		d.cfg.Log.Warn("the connections can not be kept", "why", err)
	}
	if err != nil || left == 0 {
		d.unprepare()
		return false
	}
	d.successor = cluster.ID{}
	limit := d.timeLimit()
	d.update(func() {
		s := &d.status
		s.Draining, s.Left, s.Until, s.Kept = true, left, time.Now().Add(limit), s.Kept+uint64(left)
	})
	d.cfg.Report.SetDraining(left)
	d.cfg.Log.Info("draining", "connections", left, "at_most", limit)
	return true
}

func (d *Drainer) begin(ctx context.Context) (left int, err error) {
	ctx, cancel := context.WithTimeout(ctx, d.cfg.finalListTime(len(d.list.published)))
	defer cancel()
	if d.cfg.Deflector != nil {
		d.cfg.Deflector.RefuseNew()
	}
	d.cfg.Traffic.SetMode(proxy.Draining)
	if left, err = d.list.refresh(); err != nil || left == 0 {
		return 0, err
	}
	if leader := d.cfg.Leader(); !leader.IsZero() && leader != d.cfg.Self {
		d.successor = leader // the first one may have passed the move on
	}
	if err := d.cfg.Table.Confirm(ctx, d.successor); err != nil {
		return 0, fmt.Errorf("%s: %w", d.cfg.name(d.successor), err)
	}
	d.grants = grants{Config: d.cfg, holder: d.successor}
	if err := d.grants.first(ctx); err != nil {
		return 0, fmt.Errorf("%s: %w", d.cfg.name(d.successor), err)
	}
	return left, nil
}

// Serve implements holder.Drain. Grants are renewed until the last reset has been sent.
func (d *Drainer) Serve(ctx context.Context, allow func(until time.Time)) {
	d.steps.Lock()
	defer d.steps.Unlock()
	var renewing sync.WaitGroup
	defer renewing.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	renewing.Go(func() { d.grants.run(ctx, allow, d.maxGrantWait, d.Abort) })
	if d.list.late {
		renewing.Go(func() { d.cfg.Traffic.ProbeClients(ctx) })
	}
	if d.cfg.Deflector != nil {
		d.cfg.Deflector.Deflect(slices.Collect(maps.Keys(d.list.published)))
	}
	why := d.follow(ctx)
	switch left := d.Status().Left; {
	case ctx.Err() != nil:
		return
	case why != nil:
		d.update(func() { d.status.Cut += uint64(left) })
		d.cfg.Log.Warn("the drain ends early: its connections are reset", "connections", left, "why", why)
	default:
		d.cfg.Log.Info("the drain has ended with its last connection")
	}
	d.cfg.Traffic.SetMode(proxy.Standby)
}

const (
	// refreshEvery is the shortest interval between two lists. A client that uses the port of a closed
	// connection again before the next one has to repeat its SYN.
	refreshEvery = 200 * time.Millisecond
	// refreshShare limits the listing of connections to 1/refreshShare of a CPU.
	refreshShare = 20
	// refreshLatest is the longest interval. A slow listing may have waited for the CPU rather than
	// used it, and the holder's limits count closed connections until the next one.
	refreshLatest = 2 * time.Second
)

// follow keeps the list current. It returns nil when no connection is left, or why the drain must
// end before.
func (d *Drainer) follow(ctx context.Context) error {
	for pause := refreshEvery; ; {
		until, why := d.deadline()
		if why != nil {
			return why
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-d.wake:
			continue
		case <-time.After(min(pause, time.Until(until))):
		}
		began := time.Now()
		left, err := d.list.refresh()
		if err != nil || left == 0 {
			return err
		}
		pause = min(max(refreshEvery, refreshShare*time.Since(began)), refreshLatest)
		d.update(func() { d.status.Left = left })
		d.cfg.Report.SetDraining(left)
	}
}

// deadline returns when the drain ends at the latest, and why if that is now.
func (d *Drainer) deadline() (time.Time, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.abort == nil && !time.Now().Before(d.status.Until) {
		return d.status.Until, errTimeUp
	}
	return d.status.Until, d.abort
}

// Finish implements holder.Drain.
func (d *Drainer) Finish(resumed bool) {
	d.steps.Lock()
	defer d.steps.Unlock()
	if resumed {
		d.cfg.Log.Info("the drain ends: this node holds the addresses again")
	}
	d.unprepare()
	d.update(func() { d.status.Draining, d.status.Left, d.status.Until = false, 0, time.Time{} })
	d.finished.Send()
}

// Wait implements holder.Drain.
func (d *Drainer) Wait(ctx context.Context) {
	for {
		finished := d.finished.Next()
		if !d.Status().Draining {
			return
		}
		select {
		case <-finished:
		case <-ctx.Done():
			return
		}
	}
}

// End ends a drain at an operator's request, see Abort.
func (d *Drainer) End() { d.Abort(errAskedTo) }

// Abort ends the drain that is in progress or about to begin, and resets its connections. It does
// not wait.
func (d *Drainer) Abort(why error) {
	d.update(func() { d.abort = cmp.Or(d.abort, why) })
	d.wake.Send()
}

// Shorten is for a node that stops: a drain in progress ends within limit, and later ones last no
// longer. They also end after a few seconds without a grant.
func (d *Drainer) Shorten(limit time.Duration) {
	d.update(func() {
		d.limit = &limit
		if end := time.Now().Add(limit); end.Before(d.status.Until) {
			d.status.Until = end
		}
	})
	d.wake.Send()
}

// timeLimit returns how long a drain that begins now may last.
func (d *Drainer) timeLimit() time.Duration {
	limit := d.cfg.Limit()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.limit != nil {
		return min(limit, *d.limit)
	}
	return limit
}

// maxGrantWait returns how long a drain goes on without a grant. The holder may only be suspended. But a
// node that stops cannot replace a holder that has failed, and its next process can.
func (d *Drainer) maxGrantWait() time.Duration {
	d.mu.Lock()
	stopping := d.limit != nil
	d.mu.Unlock()
	if stopping {
		return d.cfg.silenceLimit()
	}
	return cluster.MaxSuspension
}

// Status returns the current status.
func (d *Drainer) Status() Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.status
	s.Forwarded = int(d.forwarder.flows.Load())
	return s
}

func (d *Drainer) update(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
}
