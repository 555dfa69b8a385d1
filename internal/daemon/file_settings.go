package daemon

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"pen/internal/config"
	"pen/internal/node/dns"
	"pen/state"
)

// fileSettings computes the settings that the files and the command line ask for, and which changes
// of the state follow from them.
type fileSettings struct {
	line      *config.CommandLine
	state     interface{ View() *state.View }
	clock     *state.Clock
	committer committer

	raising atomic.Bool // the limits of a new cluster's services are being set, see applyNewServiceLimits
}

// seed returns the command that merges the files and the command line into the state. A state that
// was restored or comes from other nodes may contain changes made through the control port. These
// stay: only what has changed in the files since they were last read is applied.
func (f *fileSettings) seed(plan *config.Plan, by string) (state.Command, error) {
	have := f.state.View()
	before, err := lastFileSettings(have)
	if err != nil {
		return state.Command{}, err
	}
	want, err := f.withNewServiceLimits(plan, before)
	if err != nil {
		return state.Command{}, err
	}
	if want, err = dns.FillAddresses(want, before, have); err != nil {
		return state.Command{}, err
	}
	ops := state.Merge(before, want, have)
	if more := plan.Weights(have, ops); len(more) > 0 {
		after, err := have.Preview(state.Command{Ops: append(ops, more...)})
		if err != nil {
			return state.Command{}, err
		}
		ops = state.Diff(have, after) // which may be nothing
	}
	remember, err := seedOf(want)
	if err != nil {
		return state.Command{}, err
	}
	if len(ops) > 0 || !bytes.Equal(remember.Seed, have.Seed) {
		ops = append(ops, remember)
	}
	// Another node may reload its file before this command is committed.
	ops = slices.Insert(ops, 0, state.Op(state.IfSeed{Sum: have.SeedSum()}))
	return state.Command{Time: f.clock.At(time.Now()), By: by, Ops: ops}, nil
}

// lastFileSettings returns the seed: the settings that the files gave when they were last read.
func lastFileSettings(have *state.View) (*state.View, error) {
	m := state.New()
	if len(have.Seed) > 0 {
		if res := m.ApplyBytes(have.Seed); res.Err != nil {
			return nil, fmt.Errorf("settings that were read last: %w", res.Err)
		}
	}
	return m.View(), nil
}

// changeCount returns the number of operations in a command from seed, without its IfSeed.
func changeCount(c state.Command) int { return len(c.Ops) - 1 }

// seedOf returns the operation that records the settings of v as the seed.
func seedOf(v *state.View) (state.SetSeed, error) {
	b, err := state.Command{Ops: state.Ops(v)}.Append(nil)
	return state.SetSeed{Seed: b}, err
}

// planStart returns the plan for a start with the command line and these statements of the file.
func (f *fileSettings) planStart(ctx context.Context, file []config.Statement) (*config.Plan, error) {
	return f.planner(nil).Plan(ctx, f.line.With(file))
}

// planner plans for an empty state. An unresolvable name is no error, but listed in the plan.
func (f *fileSettings) planner(r config.Resolver) config.Planner {
	return config.Planner{View: state.New().View(), Local: f.line.Local, Now: time.Now(), Resolve: r, AllowUnresolved: true}
}

// digest is a hash of the configuration, by which operators compare the files of nodes.
// Node-specific settings are left out.
func digest(v *state.View, m *config.Local) uint64 {
	b, err := state.Command{Ops: state.Ops(v)}.Append(nil)
	if err != nil {
		return 0
	}
	b = fmt.Appendf(b, "%q %v %v %v %v", m.Cluster, m.Peers, m.VIPs, m.Heartbeat, m.Preempt)
	for _, line := range m.Tracking.Lines() {
		b = fmt.Appendf(b, " %q", line)
	}
	if !m.Announce.ByARP() { // table and program may differ between nodes
		b = fmt.Appendf(b, " %s %v", m.Announce.Method(), m.Anycast)
	}
	sum := sha256.Sum256(b)
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}

// FileSettings reads this node's file and returns the settings that a start with it would have, as
// an encoded state command.
func (d *daemon) FileSettings(ctx context.Context, r config.Resolver) ([]byte, error) {
	var statements []config.Statement
	if file := d.local.Load().File; file != "" {
		var err error
		if statements, err = config.ParseFile(file); err != nil {
			return nil, err
		}
	}
	plan, err := d.file.planner(r).Plan(ctx, d.file.line.With(statements))
	if err != nil {
		return nil, err
	}
	seed, err := d.file.seedFor(plan)
	return seed.Seed, err
}
