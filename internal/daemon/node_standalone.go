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
	"pen/internal/dns"
	"pen/internal/metrics"
	"pen/internal/standalone"
	"pen/proxy"
	"pen/state"
	"pen/vip"
)

// alone is a standalone node: it commits commands without a cluster.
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

func (alone) viewMayLag() bool { return false }

func (alone) usableLevel() state.Level { return state.NewestLevel }

// withLevel raises the level when a command needs that. A new state begins at the newest level,
// since no older program will have to read it.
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

func (alone) recordsObservations() bool { return true }

func (alone) retryName(r *dns.Refresher, name string) { r.Retry(name) }

func (a alone) takeoverStore() (*standalone.Store, error) { return a.Store, nil }

func (alone) apply(configure func() error) error { return configure() }

func (alone) dropPorts([]vip.Port) {}

func (alone) sharesClients() bool { return false }

func (alone) findChallenge(context.Context, string, string) []byte { return nil }

func (alone) mayForward() (packets, answers bool) { return true, true }

func (alone) applyReloadedFile(*config.Plan, *state.View) (change func(*config.Local), words, notes []string) {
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

// stateIndex reports the one metric that standalone nodes and members share.
func stateIndex(s interface{ View() *state.View }, m metrics.Sink) {
	m.Gauge("state_index", s.View().Index, "Changes of the state so far.")
}

// ageOf returns the seconds since t; -1 for the zero time.
func ageOf(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return int64(time.Since(t).Seconds())
}

func (alone) afterDrop(*config.Local) (func() error, error) {
	return func() error { return nil }, nil
}
