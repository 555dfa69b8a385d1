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

// standaloneNode commits commands without a cluster.
type standaloneNode struct {
	*standalone.Store
	drain       func(context.Context) // lets connections finish
	handingOver *atomic.Bool          // another process is about to take over, or has
}

func (standaloneNode) connect(*proxy.Proxy, *direct.Forwarder) {}

func (n standaloneNode) run(ctx context.Context) error { return n.Run(ctx) }

func (n standaloneNode) shutdown(ctx context.Context) { n.drain(ctx) }

func (n standaloneNode) start(ctx context.Context, seed state.Command) error {
	seed, err := n.withLevel(seed)
	if err != nil || len(seed.Ops) == 0 {
		return err
	}
	res, err := n.Propose(ctx, seed)
	return errors.Join(err, res.Err)
}

func (standaloneNode) ready() error { return nil }

func (n standaloneNode) changeable(bool) error {
	if n.handingOver.Load() {
		return errHandingOver
	}
	return nil
}

func (n standaloneNode) commit(ctx context.Context, c state.Command, _ bool) (state.Result, error) {
	return n.Propose(ctx, c)
}

func (n standaloneNode) latest(context.Context) *state.View { return n.View() }

func (standaloneNode) viewMayLag() bool { return false }

func (standaloneNode) usableLevel() state.Level { return state.NewestLevel }

// withLevel raises the level when a command needs that. A new state begins at the newest level,
// since no older program will have to read it.
func (n standaloneNode) withLevel(c state.Command) (state.Command, error) {
	need := state.RequiredLevel(c.Ops)
	if n.View().Index == 0 {
		need = state.NewestLevel
	}
	if need > n.View().Level() {
		c.Ops = slices.Insert(slices.Clone(c.Ops), 0, state.Op(state.SetLevel{Level: need}))
	}
	return c, nil
}

func (standaloneNode) author(by string) string { return by }

func (standaloneNode) recordsObservations() bool { return true }

func (standaloneNode) retryName(r *dns.Refresher, name string) { r.Retry(name) }

func (n standaloneNode) takeoverStore() (*standalone.Store, error) { return n.Store, nil }

func (standaloneNode) apply(configure func() error) error { return configure() }

func (standaloneNode) dropPorts([]vip.Port) {}

func (standaloneNode) sharesClients() bool { return false }

func (standaloneNode) findChallenge(context.Context, string, string) []byte { return nil }

func (standaloneNode) mayForward() (packets, answers bool) { return true, true }

func (standaloneNode) applyReloadedFile(*config.Plan, *state.View) (change func(*config.Local), words, notes []string) {
	return func(*config.Local) {}, nil, nil
}

func (standaloneNode) selfStatus() commands.SelfStatus { return commands.SelfStatus{} }

func (n standaloneNode) counters(m metrics.Sink) {
	stateIndex(n, m)
	st := n.Status()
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

func (standaloneNode) afterDrop(*config.Local) (func() error, error) {
	return func() error { return nil }, nil
}
