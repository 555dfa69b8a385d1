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
	"pen/internal/dns"
	"pen/state"
)

// fileSettings works out what the files and the command line ask for, and what of that is news for the
// state.
type fileSettings struct {
	line   *config.CommandLine
	state  interface{ View() *state.View }
	clock  *state.Clock
	member *memberSettings // nil: this node stands alone
}

// memberSettings is how far a node of a cluster is with the settings.
type memberSettings struct {
	known   func() bool // those of the cluster are known here
	raising atomic.Bool // the limits of its new services are being set, see applyNewServiceLimits
}

// seed is the command that brings what the files and the command line ask for
// into the state. A state that was restored, or that other nodes have made, has
// changes of the control port in it, which stay: it gets what the files ask for
// otherwise than they did when they were last read.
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
	// Another file may be read while this command is on its way.
	ops = slices.Insert(ops, 0, state.Op(state.IfSeed{Sum: have.SeedSum()}))
	return state.Command{Time: f.clock.At(time.Now()), By: by, Ops: ops}, nil
}

// lastFileSettings are the settings that the files gave when they were last read.
func lastFileSettings(have *state.View) (*state.View, error) {
	m := state.New()
	if len(have.Seed) > 0 {
		if res := m.ApplyBytes(have.Seed); res.Err != nil {
			return nil, fmt.Errorf("settings that were read last: %w", res.Err)
		}
	}
	return m.View(), nil
}

// changeCount counts what a command of seed would change.
func changeCount(c state.Command) int { return len(c.Ops) - 1 }

// seedOf remembers the settings of v as what the files gave.
func seedOf(v *state.View) (state.SetSeed, error) {
	b, err := state.Command{Ops: state.Ops(v)}.Append(nil)
	return state.SetSeed{Seed: b}, err
}

// planStart is what a start with this command line and these statements of the file
// would ask for. A name without an address is no reason to stop.
func (f *fileSettings) planStart(ctx context.Context, file []config.Statement) (*config.Plan, error) {
	p := f.fresh()
	p.AllowUnresolved = true
	return p.Plan(ctx, f.line.With(file))
}

func (f *fileSettings) fresh() config.Planner {
	return config.Planner{View: state.New().View(), Local: config.Local{File: f.line.Local.File}, Now: time.Now()}
}

// digest tells configurations apart, for people who compare nodes. What only one
// node's file should say is not in it.
func digest(v *state.View, m config.Membership) uint64 {
	b, err := state.Command{Ops: state.Ops(v)}.Append(nil)
	if err != nil {
		return 0
	}
	b = fmt.Appendf(b, "%q %v %v %v %v", m.Cluster, m.Peers, m.VIPs, m.Heartbeat, m.Preempt)
	sum := sha256.Sum256(b)
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}

// FileSettings reads this node's file, and tells what a start with it would ask
// for, as a command that makes it.
func (d *daemon) FileSettings(ctx context.Context, r config.Resolver) ([]byte, error) {
	var statements []config.Statement
	if file := d.local.Load().File; file != "" {
		var err error
		if statements, err = config.ParseFile(file); err != nil {
			return nil, err
		}
	}
	p := d.file.fresh()
	p.AllowUnresolved, p.Resolve = true, r
	plan, err := p.Plan(ctx, d.file.line.With(statements))
	if err != nil {
		return nil, err
	}
	seed, err := d.file.seedFor(plan)
	return seed.Seed, err
}
