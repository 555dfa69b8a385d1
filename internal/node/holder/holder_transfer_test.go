package holder

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
)

// holdTerm3 returns when the Holder has the addresses, and forgets how it got them.
func (w *world) holdTerm3() {
	w.set(stands(3))
	time.Sleep(beat)
	w.takeLines()
}

// A leader that has not applied the log would send returning clients to other servers.
func TestAnEligibleLeaderServesOnlyWhenItHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		play(t, w, w.holder(), func() {
			behind := stands(5)
			behind.CaughtUp = false
			w.set(behind)
			time.Sleep(time.Second)
			expect(t, w.lines())
			w.set(stands(5))
			synctest.Wait()
			expect(t, w.lines(), held)
		})
	})
}

// The check of the eligibility reports to the cluster, which may begin a transfer in return.
func TestNoTermBeginsOnceItsTransferHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		h := w.holder()
		h.Eligible = func() bool {
			w.set(cluster.Lease{Term: 3, Transferring: true})
			return true
		}
		got := play(t, w, h, func() {
			w.set(stands(3))
			time.Sleep(beat)
		})
		expect(t, got, "released 3, answering false")
	})
}

// The successor takes the addresses as soon as it has the release.
func TestALeaderWhoseKernelStillAnswersReleasesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.freezeKernel(addressesHeld)
		got := play(t, w, w.holder(), func() {
			w.set(cluster.Lease{Term: 3, Transferring: true})
			time.Sleep(beat)
		})
		expect(t, got)
	})
}

// Another node may have held the addresses in between, so this node may not go on accepting packets.
func TestTheTransferOfALaterTermEndsTheOldOneAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		play(t, w, w.holder(), func() {
			w.holdTerm3()
			w.set(cluster.Lease{Term: 5, Transferring: true})
			time.Sleep(2 * beat)
			expect(t, w.lines(), "want hold false answer false", "standby 3", "suspend, clear true", "released 5, answering false")
		})
	})
}

func TestTheOldHolderServesUntilTheSuccessorsAnnouncementsHaveArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		play(t, w, w.holder(), func() {
			w.holdTerm3()
			w.set(cluster.Lease{Term: 3, Transferring: true})
			time.Sleep(beat / 2)
			w.takeLines()
			w.lead(4)
			time.Sleep(kernel{}.Delays().Announce - ms)
			expect(t, w.lines())
			time.Sleep(beat / 10)
			expect(t, w.lines(), "leaving 3", "standby, clear false", "want hold false answer false", "standby 3")
		})
	})
}

// lapsedKernel has a fence that has expired, and that takes some time to renew.
type lapsedKernel struct {
	kernel
	Fence
	takes time.Duration
}

func (k lapsedKernel) RenewFence(ctx context.Context) {
	if wait.Sleep(ctx, k.takes) {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.did("fence renewed")
	}
}

func TestResetsWaitForTheFenceButNotForever(t *testing.T) {
	for takes, want := range map[time.Duration][]string{
		beat / 2:  {"leaving 3", "fence renewed", "standby, clear false", "want hold false answer false", "standby 3"},
		time.Hour: {"leaving 3", "standby, clear false", "want hold false answer false", "standby 3"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			h := w.holder()
			h.Address = lapsedKernel{kernel{w}, inert{}, takes}
			play(t, w, h, func() {
				w.holdTerm3()
				w.set(cluster.Lease{Term: 3, Transferring: true})
				time.Sleep(beat / 2)
				w.takeLines()
				w.lead(4)
				time.Sleep(2 * beat)
				expect(t, w.lines(), want...)
			})
		})
	}
}

// After a failed transfer the lease is back, but this node passes it on without beginning a term.
func TestConnectionsKeptOverAFailedTransferEndWithTheNextHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		h := w.holder()
		h.Eligible = func() bool { return w.Lease().Term == 3 }
		play(t, w, h, func() {
			w.holdTerm3()
			w.set(cluster.Lease{Term: 3, Transferring: true})
			time.Sleep(beat / 2)
			w.set(stands(4))
			time.Sleep(beat)
			w.takeLines()
			w.lead(5)
			w.set(cluster.Lease{})
			time.Sleep(beat)
			if got, want := w.lines(), "standby, clear"; !strings.Contains(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	})
}

// A node whose tracked check fails must not serve, whatever becomes of the transfer.
func TestAHolderThatIsBarredDuringATransferResetsAtOnce(t *testing.T) {
	for name, meanwhile := range map[string]func(*world){
		"no successor":        func(*world) {},
		"the successor holds": func(w *world) { w.lead(4) },
		"the lease is back":   func(w *world) { w.set(stands(4)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				var down atomic.Bool
				h := w.holder()
				h.Drain = notedDrain{w}
				h.Eligible = func() bool { return !down.Load() }
				h.Mandatory = func() error {
					if down.Load() {
						return errors.New("down")
					}
					return nil
				}
				play(t, w, h, func() {
					w.holdTerm3()
					w.set(cluster.Lease{Term: 3, Transferring: true})
					time.Sleep(beat / 2)
					w.takeLines()
					down.Store(true)
					meanwhile(w)
					time.Sleep(beat / 10)
					expect(t, w.lines(), "leaving 3", "standby, clear false", "want hold false answer false", "call off", "standby 3")
				})
			})
		})
	}
}

// A node that offers itself while it leaves could be handed the addresses that it has just passed on.
func TestAnOwnerOffersItselfOnlyWhileItsSuccessorIsOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, _, end := runOwner(t, w, kernel{w})
		defer end()
		w.holdTerm3()
		w.set(cluster.Lease{Term: 3, Transferring: true})
		time.Sleep(2 * beat)
		w.set(stands(5))
		time.Sleep(beat)

		w.set(cluster.Lease{Term: 5, Transferring: true})
		time.Sleep(beat / 2)
		s.wantCapacity(t, cluster.Capacity{}, "ending its last term")
		time.Sleep(beat)
		s.wantCapacity(t, cluster.Capacity{All: true, Addresses: 1}, "")
		w.freezeKernel(AnnouncerState{Connected: true}) // the removal takes long
		w.lead(6)
		time.Sleep(reportEvery + beat)
		s.wantCapacity(t, cluster.Capacity{}, "ending its last term")
	})
}

func TestALeaderDoesNotServeOnTheLogOfAnEarlierTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		h := w.holder()
		h.Eligible = func() bool { // it is elected again meanwhile
			w.set(cluster.Lease{Valid: true, Term: 5, Until: time.Now().Add(time.Hour)})
			return true
		}
		got := play(t, w, h, func() {
			w.set(cluster.Lease{CaughtUp: true, Term: 3})
			time.Sleep(beat)
		})
		expect(t, got)
	})
}
