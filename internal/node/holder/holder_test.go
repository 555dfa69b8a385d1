package holder

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/proxy"
	"pen/vip"
)

// world stands for cluster, addresses and data plane, and writes down in which
// order a holder uses them.
type world struct {
	mu      sync.Mutex
	lease   cluster.Lease
	other   uint64 // the term in which another node leads
	changed chan struct{}
	want    vip.Desired
	relays  time.Time // until when
	state   AnnouncerState
	moved   chan struct{}
	stuck   bool // the kernel does nothing
	log     []string
}

func newWorld() *world {
	return &world{changed: make(chan struct{}), moved: make(chan struct{}), state: AnnouncerState{Clear: true, Connected: true}}
}

func (w *world) did(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	if n := len(w.log); n == 0 || w.log[n-1] != line {
		w.log = append(w.log, line)
	}
}

func (w *world) Lease() cluster.Lease {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.lease
	l.Valid = l.Valid && time.Now().Before(l.Until)
	return l
}

func (w *world) Changed() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changed
}

func (w *world) set(l cluster.Lease) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lease = l
	close(w.changed)
	w.changed = make(chan struct{})
}

func (w *world) LeaseRenewed() <-chan struct{} { return nil }

func (w *world) AnnounceRelease(term uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.did("released %d, answering %t", term, w.state.Answering)
}

func (w *world) SetMode(m proxy.Mode) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch m {
	case proxy.Serving:
		w.did("serve")
	case proxy.Suspended:
		w.did("suspend, clear %t", w.state.Clear)
	default:
		w.did("standby, clear %t", w.state.Clear)
	}
}

func (w *world) RelayUntil(end time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.relays = end
}

func (w *world) became(e Event, term uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.did("%s %d", map[Event]string{TermBegan: "holder", TermEnding: "leaving", TermEnded: "standby"}[e], term)
}

func (w *world) led(term uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.other > term
}

func (w *world) Superseded(s cluster.Suspension) bool { return w.led(s.Term) }

func (w *world) lead(term uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.other = term
}

func (w *world) lines() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Join(w.log, "\n")
}

// takeLines returns the lines since the last call.
func (w *world) takeLines() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	lines := strings.Join(w.log, "\n")
	w.log = nil
	return lines
}

// freezeKernel gives the addresses that state, whatever is desired from now on.
func (w *world) freezeKernel(s AnnouncerState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stuck = true
	w.state = s
	close(w.moved)
	w.moved = make(chan struct{})
}

// The states of the addresses on a holder and on a standby.
var (
	addressesHeld  = AnnouncerState{Held: true, Answering: true, Connected: true}
	addressesClear = AnnouncerState{Clear: true, Connected: true}
)

// desired returns what was last asked of the kernel.
func (w *world) desired() vip.Desired {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.want
}

// kernel is the world's Announcer.
type kernel struct{ *world }

func (k kernel) Run(ctx context.Context) error {
	<-ctx.Done()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.did("announcer ends, clear %t", k.state.Clear)
	return nil
}

func (k kernel) Announce() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.did("announce")
}

func (kernel) SetAddresses([]vip.Address) error { return nil }

func (kernel) Delays() Delays { return arp{}.Delays() }

func (k kernel) Changed() <-chan struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.moved
}

func (k kernel) State() AnnouncerState {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.state
}

func (k kernel) SetDesired(w vip.Desired) {
	k.mu.Lock()
	k.want = w
	k.did("want hold %t answer %t", w.Hold, w.Answer)
	stuck := k.stuck
	k.mu.Unlock()
	if stuck {
		return
	}
	time.AfterFunc(2*time.Millisecond, func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.state.Answering, k.state.Clear = k.want.Hold && k.want.Answer, !k.want.Hold
		k.state.Held = k.state.Answering
		close(k.moved)
		k.moved = make(chan struct{})
	})
}

const (
	ms   = time.Millisecond
	beat = 200 * ms
)

func (w *world) holder() *Holder {
	return &Holder{
		Leases: w, Address: kernel{w}, Traffic: w, Log: slog.New(slog.DiscardHandler), HeartbeatTimeout: func() time.Duration { return beat },
		Eligible: func() bool { return true }, NewLeader: w.led, SuccessorHolds: w.led, SuccessorTakes: w.led, OnEvent: w.became,
		Superseded: w.Superseded, OnChange: func() {}, Resigning: func() bool { return false },
	}
}

// play runs a holder while act happens to it, and returns what it did.
func play(t *testing.T, w *world, h *Holder, act func()) string {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		h.Run(ctx)
	}()
	synctest.Wait()
	act()
	stop()
	<-done
	return w.lines()
}

func stands(term uint64) cluster.Lease {
	return cluster.Lease{Valid: true, CaughtUp: true, Term: term, Until: time.Now().Add(time.Hour)}
}

func expect(t *testing.T, got string, want ...string) {
	t.Helper()
	if w := strings.Join(want, "\n"); got != w {
		t.Errorf("got:\n%s\n\nwant:\n%s", got, w)
	}
}

// TestHolderKnowsTheClientsBeforeItServes: the first one may be back at once.
func TestHolderKnowsTheClientsBeforeItServes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		h := w.holder()
		h.BeforeServe = func(uint64) { w.did("adopt clients") }
		got := play(t, w, h, func() {
			w.set(stands(3))
			time.Sleep(beat)
		})
		if !strings.HasPrefix(got, "adopt clients\nserve\n") {
			t.Errorf("got:\n%s", got)
		}
	})
}

func TestHolderLosesTheAddressFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		got := play(t, w, w.holder(), func() {
			w.set(stands(3))
			time.Sleep(beat)
			w.set(cluster.Lease{})
			w.lead(4)
			time.Sleep(2 * beat)
		})
		expect(t, got, "serve", "holder 3", "want hold true answer true",
			"want hold false answer false", "standby 3", "standby, clear true")
	})
}

func TestHolderKeepsConnectionsOverASilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		got := play(t, w, w.holder(), func() {
			w.set(stands(3))
			time.Sleep(beat)
			w.set(cluster.Lease{Term: 3})
			time.Sleep(beat / 2)
			w.set(stands(3))
			time.Sleep(beat)
		})
		expect(t, got, "serve", "holder 3", "want hold true answer true", "want hold false answer false", "standby 3",
			"serve", "holder 3", "want hold true answer true",
			// The end of the test is the end of the process.
			"want hold true answer false", "leaving 3", "standby, clear false", "want hold false answer false", "released 3, answering false", "standby 3")
	})
}

func TestHolderTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		got := play(t, w, w.holder(), func() {
			w.set(stands(3))
			time.Sleep(beat)
			w.set(cluster.Lease{Term: 3, Transferring: true, Until: time.Now().Add(beat / 2)})
			time.Sleep(beat / 2)
			w.lead(4)
			time.Sleep(beat)
		})
		// The word is given when nothing answers any more; the resets leave while the
		// address is still here.
		expect(t, got, "serve", "holder 3", "want hold true answer true", "leaving 3", "want hold true answer false",
			"released 3, answering false", "leaving 3", "standby, clear false", "want hold false answer false", "standby 3")
	})
}

// The successor may lead for a while before it has the addresses: until then this node
// serves those who know it.
func TestHolderWaitsForTheClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		h, claimed := w.holder(), atomic.Bool{}
		h.SuccessorHolds = func(uint64) bool { return claimed.Load() }
		got := play(t, w, h, func() {
			w.set(stands(3))
			time.Sleep(beat)
			w.set(cluster.Lease{Term: 3, Transferring: true, Until: time.Now().Add(beat / 2)})
			w.lead(4)
			time.Sleep(2 * beat)
			w.mu.Lock()
			w.did("claimed")
			w.mu.Unlock()
			claimed.Store(true)
			time.Sleep(beat)
		})
		expect(t, got, "serve", "holder 3", "want hold true answer true", "leaving 3", "want hold true answer false",
			"released 3, answering false", "claimed", "leaving 3", "standby, clear false", "want hold false answer false", "standby 3")
	})
}

func TestHolderReacquiresWhatNobodyAcquired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		h := w.holder()
		got := play(t, w, h, func() {
			w.set(stands(3))
			time.Sleep(beat)
			w.set(cluster.Lease{Term: 3, Transferring: true, Until: time.Now().Add(beat / 2)})
			time.Sleep(beat / 2)
			w.set(stands(4))
			time.Sleep(beat)
			w.set(cluster.Lease{})
			w.lead(5)
			time.Sleep(beat)
		})
		expect(t, got, "serve", "holder 3", "want hold true answer true", "leaving 3", "want hold true answer false", "released 3, answering false", "standby 3",
			"serve", "holder 4", "want hold true answer true", "want hold false answer false", "standby 4", "standby, clear true")
	})
}

func TestHolderWaitsUntilItIsCurrentAndFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		h := w.holder()
		fit := false
		h.Eligible = func() bool { w.mu.Lock(); defer w.mu.Unlock(); return fit }
		got := play(t, w, h, func() {
			behind := stands(3)
			behind.CaughtUp = false
			w.set(behind)
			time.Sleep(beat)
			w.did("current")
			w.set(stands(3))
			time.Sleep(beat)
			w.did("fit")
			w.mu.Lock()
			fit = true
			w.mu.Unlock()
			time.Sleep(beat)
		})
		if !slices.Equal(strings.Split(got, "\n")[:3], []string{"current", "fit", "serve"}) {
			t.Errorf("got:\n%s", got)
		}
	})
}

func TestHolderEndsWithTheLeaseToTheMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		play(t, w, w.holder(), func() {
			l := stands(3)
			l.Until = time.Now().Add(beat / 2)
			w.set(l)
			time.Sleep(beat / 4)
			if got := (kernel{w}).State(); !got.Answering {
				t.Error("does not answer while the lease stands")
			}
			w.mu.Lock()
			until := w.want.Until
			w.mu.Unlock()
			if !until.Equal(l.Until) {
				t.Errorf("wants the addresses until %v, the lease ends at %v", until, l.Until)
			}
			time.Sleep(beat)
		})
	})
}

func TestHolderGoesOnWhenTheKernelDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		began := time.Now()
		got := play(t, w, w.holder(), func() {
			w.set(stands(3))
			time.Sleep(beat)
			w.mu.Lock()
			w.stuck = true
			w.mu.Unlock()
			w.set(cluster.Lease{})
			w.lead(4)
			time.Sleep(2 * kernel{}.Delays().Transfer)
		})
		if !strings.HasSuffix(got, "standby 3\nstandby, clear false") || time.Since(began) > 5*(kernel{}).Delays().Transfer {
			t.Errorf("after %v:\n%s", time.Since(began), got)
		}
	})
}

func TestHolderThatPassesARegainedLeaseOnStopsServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		h := w.holder()
		h.Eligible = func() bool { return w.Lease().Term == 3 }
		got := play(t, w, h, func() {
			w.set(stands(3))
			time.Sleep(beat)
			w.set(stands(4))
			time.Sleep(beat)
			w.lead(5)
			w.set(cluster.Lease{})
			time.Sleep(beat)
		})
		expect(t, got, "serve", "holder 3", "want hold true answer true", "want hold false answer false", "standby 3",
			"suspend, clear true", "standby, clear true")
	})
}
