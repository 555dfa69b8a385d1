package holder

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
	"pen/internal/node/cloud"
	"pen/vip"
)

// Exec is the Announcer that runs a program to move the addresses at a cloud provider. The provider does
// not know the lease, so traffic may still arrive after the lease has ended; the fence then drops it.
type Exec struct {
	Announcer // holds the addresses in the kernel; a *translated if the kernel holds none
	Fence

	mover   *cloud.Mover
	changed wait.Broadcast
}

var _ guard = (*Exec)(nil)

// NewExec returns an Exec that runs file with the environment env. kernel holds the addresses, and is
// nil where the provider translates them. report is called with this node's standing, and with the
// reason, if any, why the node should leave the addresses to another.
func NewExec(
	kernel Announcer,
	addresses []vip.Address,
	file string,
	env []string,
	report func(s cluster.Standing, why string),
	log *slog.Logger,
) *Exec {
	e := &Exec{Announcer: cmp.Or[Announcer](kernel, &translated{})}
	e.Fence = optional[Fence](e.Announcer)
	var reporting sync.Mutex // so that the newest status wins
	e.mover = cloud.New(file, env, func() {
		reporting.Lock()
		defer reporting.Unlock()
		s := e.mover.Status()
		report(standingOf(s), s.Impaired)
		e.changed.Send()
	}, log)
	e.mover.SetAddresses(programArguments(addresses))
	return e
}

func standingOf(s cloud.Status) cluster.Standing {
	switch {
	case s.Impaired != "":
		return cluster.Failing
	case s.Unproven, len(s.Errors) > 0:
		return cluster.Unproven
	}
	return cluster.Trusted
}

func programArguments(addresses []vip.Address) (all []string) {
	if len(addresses) == 0 {
		return []string{cloud.NoAddress}
	}
	for _, a := range addrsOf(addresses) {
		all = append(all, a.String())
	}
	return all
}

// Run implements Announcer.
func (e *Exec) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	var parts sync.WaitGroup
	defer parts.Wait()
	defer stop()
	parts.Go(func() { e.mover.Run(ctx) })
	parts.Go(func() { e.relayChanges(ctx) })
	return e.Announcer.Run(ctx)
}

func (e *Exec) relayChanges(ctx context.Context) {
	for ctx.Err() == nil {
		changed := e.Announcer.Changed()
		e.changed.Send()
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// SetDesired implements Announcer. The program's attempts to take the addresses count as answering, and
// so end when a transfer begins.
func (e *Exec) SetDesired(d vip.Desired) {
	e.Announcer.SetDesired(d)
	if !d.Hold || !d.Answer {
		d.Until = time.Time{}
	}
	e.mover.SetLease(d.Term, d.Until)
}

// SetAddresses implements Announcer.
func (e *Exec) SetAddresses(addresses []vip.Address) error {
	if err := e.Announcer.SetAddresses(addresses); err != nil {
		return err
	}
	e.mover.SetAddresses(programArguments(addresses))
	return nil
}

// State implements Announcer. The addresses are held only when the provider has moved them: in a
// transfer the old holder serves until then.
func (e *Exec) State() AnnouncerState {
	s, moved := e.Announcer.State(), e.mover.Status()
	s.Held, s.Answering, s.Clear = s.Held && moved.Taken, s.Answering || moved.Taking, s.Clear && !moved.Taking
	return s
}

// Changed implements Announcer.
func (e *Exec) Changed() <-chan struct{} { return e.changed.Next() }

// Delays allows for a provider that needs some seconds, within the time that a service manager
// allows for a stop.
func (*Exec) Delays() Delays {
	return Delays{Transfer: 10 * time.Second, Announce: 250 * time.Millisecond}
}

// GuardConns passes the connections on to the guard, if there is one.
func (e *Exec) GuardConns(conns []*os.File, released func(term uint64) []byte) {
	optional[guard](e.Announcer).GuardConns(conns, released)
}

// Status returns the results of the program's runs.
func (e *Exec) Status() cloud.Status { return e.mover.Status() }

// translated stands for an address that the provider translates to the node's own. The kernel has
// nothing to hold.
type translated struct {
	inert
	hold atomic.Bool
}

func (t *translated) SetDesired(d vip.Desired) { t.hold.Store(d.Hold) }

func (t *translated) State() AnnouncerState {
	hold := t.hold.Load()
	return AnnouncerState{Held: hold, Clear: !hold, Connected: true}
}
