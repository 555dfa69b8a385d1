package holder

import (
	"errors"
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/internal/node/cloud"
	"pen/vip"
)

// The release is sent once nothing answers. A take that ran after it could undo the successor's.
func TestExecAnswersWhileTheKernelDoesOrATakeMayRun(t *testing.T) {
	gone := addressesClear
	taking := AnnouncerState{Answering: true, Connected: true}
	for _, c := range []struct {
		name         string
		hold, answer bool
		kernel, want AnnouncerState
	}{
		{"a standby", false, false, gone, gone},
		{"no addresses, so no answers", false, true, gone, gone},
		{"a term begins", true, true, gone, taking},
		{"the provider has not moved the address yet", true, true, addressesHeld, taking},
		{"a transfer", true, false, AnnouncerState{Held: true, Connected: true}, AnnouncerState{Connected: true}},
		{"the kernel is slow to stop", false, false, addressesHeld, taking},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			w.freezeKernel(c.kernel)
			e := NewExec(kernel{w}, vips("10.0.0.10/32"), "unused", nil, nil, slog.New(slog.DiscardHandler))
			desired := vip.Desired{Hold: c.hold, Answer: c.answer, Until: time.Now().Add(time.Second), Term: 3}
			e.SetDesired(desired)
			if got := e.State(); got.String() != c.want.String() {
				t.Errorf("%s: got %v, want %v", c.name, got, c.want)
			}
			if got := w.desired(); got != desired {
				t.Errorf("%s: the kernel got %+v, want %+v", c.name, got, desired)
			}
		})
	}
}

// The leader prefers a successor whose access to the provider is known to work.
func TestStandingFollowsTheProgramsResults(t *testing.T) {
	failed := []error{errors.New("exit status 2")}
	for _, c := range []struct {
		status cloud.Status
		want   cluster.Standing
	}{
		{cloud.Status{}, cluster.Trusted},
		{cloud.Status{Errors: failed}, cluster.Unproven},
		{cloud.Status{Unproven: true}, cluster.Unproven},
		{cloud.Status{Impaired: "no token", Errors: failed}, cluster.Failing},
	} {
		if got := standingOf(c.status); got != c.want {
			t.Errorf("%+v: got %v, want %v", c.status, got, c.want)
		}
	}
}

// The Owner passes duplicates of its connections, which would leak at each reconnect.
func TestExecWithoutAKernelClosesTheGuardsConnections(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	e := NewExec(nil, nil, "unused", nil, nil, slog.New(slog.DiscardHandler))
	e.GuardConns([]*os.File{w}, nil)
	if got := w.Close(); !errors.Is(got, os.ErrClosed) {
		t.Errorf("got %v, want %v", got, os.ErrClosed)
	}
	if packets, answers := e.Allowed(); packets || answers {
		t.Errorf("the fence allows packets: %t, answers: %t; want neither", packets, answers)
	}
}

// Without the signal, each step of a transfer would wait for its timeout of ten seconds.
func TestExecSignalsTheChangesOfItsKernel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		e := NewExec(kernel{w}, vips("10.0.0.10/32"), "unused", nil, func(cluster.Standing, string) {}, slog.New(slog.DiscardHandler))
		go e.Run(t.Context())
		synctest.Wait()
		changed := e.Changed()
		w.freezeKernel(addressesHeld)
		synctest.Wait()
		select {
		case <-changed:
		default:
			t.Error("got no signal, want one")
		}
	})
}
