//go:build unix

package holder

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pen/cluster"
	"pen/vip"
)

// provider is a running Exec whose program notes its arguments, and succeeds.
type provider struct {
	*Exec
	t       *testing.T
	runs    string // the file with the arguments
	reports atomic.Int32
}

func runProvider(t *testing.T, kernel Announcer, addresses []vip.Address) *provider {
	dir := t.TempDir()
	program := filepath.Join(dir, "program")
	if err := os.WriteFile(program, []byte("#!/bin/sh\n[ $1 = check ] || echo $* >>\"$RUNS\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	p := &provider{t: t, runs: filepath.Join(dir, "runs")}
	report := func(cluster.Standing, string) { p.reports.Add(1) }
	p.Exec = NewExec(kernel, addresses, program, []string{"RUNS=" + p.runs}, report, slog.New(slog.DiscardHandler))
	var running sync.WaitGroup
	running.Go(func() { p.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return p
}

// await waits as the Holder does: it looks at the state again only after Changed.
func (p *provider) await(what string, done func() bool) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), 10*time.Second)
	defer cancel()
	for changed := p.Changed(); !done(); changed = p.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			p.t.Fatalf("got %v and %+v, want %s", p.State(), p.Status(), what)
		}
	}
}

func (p *provider) wantRuns(want ...string) {
	p.t.Helper()
	got, err := os.ReadFile(p.runs)
	if err != nil {
		p.t.Fatal(err)
	}
	expect(p.t, strings.TrimSpace(string(got)), want...)
}

func TestExecHoldsAnAddressOnceTheProviderAndTheKernelHaveIt(t *testing.T) {
	w := newWorld()
	w.freezeKernel(addressesClear)
	p := runProvider(t, kernel{w}, vips("10.0.0.10/32"))
	p.SetDesired(vip.Desired{Hold: true, Answer: true, Until: time.Now().Add(time.Hour), Term: 3})
	p.await("the provider's move", func() bool { return p.Status().Taken })
	if got := p.State(); got.Held {
		t.Errorf("got %v before the kernel has the address, want it not held", got)
	}
	w.freezeKernel(addressesHeld)
	p.await("the address held", func() bool { return p.State().Held })

	if err := p.SetAddresses(vips("10.0.0.11/32")); err != nil {
		t.Fatal(err)
	}
	p.await("the new address held", func() bool { return p.State().Held })
	p.wantRuns("take 10.0.0.10 3", "take 10.0.0.11 3")
	if p.reports.Load() == 0 {
		t.Error("the node's standing is not reported")
	}
}

func TestExecLeavesATranslatedAddressToTheProgram(t *testing.T) {
	p := runProvider(t, nil, nil)
	if got := p.SetAddresses(vips("10.0.0.11/32")); !errors.Is(got, ErrNoAddresses) {
		t.Errorf("a new address: got %v, want %v", got, ErrNoAddresses)
	}
	p.SetDesired(vip.Desired{Hold: true, Answer: true, Until: time.Now().Add(time.Hour), Term: 3})
	p.await("the address held", func() bool { return p.State().Held })
	p.SetDesired(vip.Desired{Term: 3})
	p.await("the address given up", func() bool { return p.State().Clear })
	p.wantRuns("take - 3")
}
