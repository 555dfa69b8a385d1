package daemon

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"pen/internal/commands"
	"pen/internal/config"
	"pen/internal/direct"
	"pen/internal/metrics"
	"pen/internal/standalone"
	"pen/proxy"
	"pen/state"
	"pen/vip"
)

// node is what a node that stands alone and one of a cluster (member) do in their own way.
type node interface {
	// connect introduces what carries clients' bytes. It comes before all else.
	connect(*proxy.Proxy, *direct.Forwarder)
	// run keeps the state, and takes part in the cluster, until ctx ends.
	run(ctx context.Context) error
	// shutdown ends the service in good order, before the parts of the process end.
	shutdown(ctx context.Context)
	// start makes the settings of a start those of the state, unless that is for later.
	start(ctx context.Context, seed state.Command) error

	// ready tells why the settings are not known here yet.
	ready() error
	// changeable tells why they can not be changed now; forced: without a quorum.
	changeable(forced bool) error
	// commit makes a command part of the state.
	commit(ctx context.Context, c state.Command, forced bool) (state.Result, error)
	// latest is the state with all that was changed before, also by way of other nodes.
	latest(ctx context.Context) *state.View
	// withLevel makes a command one that a state of the present level can take.
	withLevel(state.Command) (state.Command, error)
	// author names who asks for a change, for people on other nodes.
	author(by string) string
	// learns reports whether this node takes into the state what servers and names show.
	learns() bool

	// apply brings the data plane up to the settings, and takes note of how that went.
	apply(configure func() error) error
	// dropPorts keeps the kernel from answering on them.
	dropPorts([]vip.Port)
	// sharesClients reports whether another node has clients at the same time, or is about to take them over.
	sharesClients() bool
	// findChallenge returns the answer to a challenge of ACME that another node has, or nothing.
	findChallenge(ctx context.Context, service, token string) []byte
	// mayForward tells what direct server return may do now.
	mayForward() (packets, answers bool)

	// fileRead is told what a start with the file that was just read would ask for, and the settings before
	// it. It returns what to change in this process, the words that count from the next start, and notes for
	// who asked.
	fileRead(plan *config.Plan, before *state.View) (change func(*config.Local), words, notes []string)

	holding() commands.Holding
	counters(metrics.Sink)
	// afterDrop returns a function that tells, when the process is in its jail and its user, what is out
	// of its reach there.
	afterDrop(*config.Local) (func() error, error)
}

// alone is a node that agrees with itself.
type alone struct {
	*standalone.Store
	drain       func(context.Context) // lets connections finish
	handingOver *atomic.Bool          // another process is about to take over, or has
}

func (alone) connect(*proxy.Proxy, *direct.Forwarder) {}

func (a alone) run(ctx context.Context) error { return a.Run(ctx) }

func (a alone) shutdown(ctx context.Context) { a.drain(ctx) }

func (a alone) start(ctx context.Context, seed state.Command) error {
	seed, err := a.withLevel(seed)
	if err != nil || len(seed.Ops) == 0 {
		return err
	}
	res, err := a.Propose(ctx, seed)
	return errors.Join(err, res.Err)
}

func (alone) ready() error { return nil }

func (a alone) changeable(bool) error {
	if a.handingOver.Load() {
		return errHandingOver
	}
	return nil
}

func (a alone) commit(ctx context.Context, c state.Command, _ bool) (state.Result, error) {
	return a.Propose(ctx, c)
}

func (a alone) latest(context.Context) *state.View { return a.View() }

// withLevel raises the level when a command needs that, and begins a new state at the newest: there is no
// program before this one that would want to read it.
func (a alone) withLevel(c state.Command) (state.Command, error) {
	need := state.RequiredLevel(c.Ops)
	if a.View().Index == 0 {
		need = state.NewestLevel
	}
	if need > a.View().Level() {
		c.Ops = slices.Insert(slices.Clone(c.Ops), 0, state.Op(state.SetLevel{Level: need}))
	}
	return c, nil
}

func (alone) author(by string) string { return by }

func (alone) learns() bool { return true }

func (alone) apply(configure func() error) error { return configure() }

func (alone) dropPorts([]vip.Port) {}

func (alone) sharesClients() bool { return false }

func (alone) findChallenge(context.Context, string, string) []byte { return nil }

func (alone) mayForward() (packets, answers bool) { return true, true }

func (alone) fileRead(*config.Plan, *state.View) (change func(*config.Local), words, notes []string) {
	return func(*config.Local) {}, nil, nil
}

func (alone) holding() commands.Holding { return commands.Holding{} }

func (a alone) counters(m metrics.Sink) {
	stateIndex(a, m)
	st := a.Status()
	if st.Dir == "" {
		return
	}
	m.Gauge("state_log_bytes", st.Bytes, "Log of the state since the last snapshot.")
	m(metrics.Figure{
		Name: "state_snapshot_age_s", Value: ageOf(st.Snapshot), Kind: metrics.Gauge, Help: "Age of the last snapshot of the state; -1: none yet.",
		Metric: "state_snapshot_age_seconds",
	})
	m.Gauge("state_disk_ok", st.Err == nil, "Whether the last write of the state worked.")
}

// stateIndex is the one figure of every state.
func stateIndex(s interface{ View() *state.View }, m metrics.Sink) {
	m.Gauge("state_index", s.View().Index, "Changes of the state so far.")
}

// ageOf is in whole seconds; -1 for what has never happened.
func ageOf(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return int64(time.Since(t).Seconds())
}

func (alone) afterDrop(*config.Local) (func() error, error) {
	return func() error { return nil }, nil
}

// stateStore makes changes of the state: a standalone.Store for a node that stands
// alone, a cluster.Node for one of several.
type stateStore interface {
	Propose(context.Context, state.Command) (state.Result, error)
	View() *state.View
	Watch() <-chan struct{}
	Snapshot() *state.Snapshot
	Chown(uid, gid int) error
	Run(context.Context) error
	Close() error
}
