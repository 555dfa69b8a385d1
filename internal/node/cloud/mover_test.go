package cloud

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var errHangs = errors.New("runs until it is killed")

// A bench is a running Mover whose program is a table of results.
type bench struct {
	*Mover
	t     *testing.T
	began time.Time

	lock    sync.Mutex
	results map[string]error // by "ACTION ADDRESS"
	runs    []string
}

func onBench(t *testing.T, test func(*bench), addresses ...string) {
	synctest.Test(t, func(t *testing.T) {
		b := &bench{Mover: New("", nil, func() {}, slog.New(slog.DiscardHandler)), t: t, began: time.Now(), results: map[string]error{}}
		b.program = b.run
		b.SetAddresses(addresses)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { b.Run(ctx) })
		synctest.Wait()
		test(b)
	})
}

func (b *bench) run(ctx context.Context, a action, address string, term uint64) error {
	note := func(what string) error {
		b.lock.Lock()
		defer b.lock.Unlock()
		b.runs = append(b.runs, fmt.Sprint(time.Since(b.began), " ", what))
		return b.results[a.name+" "+address]
	}
	err := note(fmt.Sprint(a.name, " ", address, " ", term))
	if errors.Is(err, errHangs) {
		<-ctx.Done()
		_ = note("killed")
	}
	return err
}

func (b *bench) answer(run string, err error) {
	b.lock.Lock()
	defer b.lock.Unlock()
	b.results[run] = err
}

func (b *bench) hold(term uint64) { b.SetLease(term, time.Now().Add(24*time.Hour)) }

// pass lets time pass, and returns the runs since the last call.
func (b *bench) pass(d time.Duration) (runs []string) {
	time.Sleep(d)
	synctest.Wait()
	b.lock.Lock()
	defer b.lock.Unlock()
	runs, b.runs = b.runs, nil
	return runs
}

func (b *bench) expect(d time.Duration, want ...string) {
	b.t.Helper()
	if got := b.pass(d); !slices.Equal(got, want) {
		b.t.Errorf("runs: got %q, want %q", got, want)
	}
}

func (b *bench) is(taken, impaired bool, errs int) {
	b.t.Helper()
	if s := b.Status(); s.Taken != taken || (s.Impaired != "") != impaired || len(s.Errors) != errs {
		b.t.Errorf("at %v: got %+v, want taken %v, impaired %v, %d errors", time.Since(b.began), s, taken, impaired, errs)
	}
}

func TestHolderChecksAndTakesAgain(t *testing.T) {
	onBench(t, func(b *bench) {
		b.hold(7)
		b.expect(3*time.Minute, "0s take a 7", "5s check a 7", "15s check a 7", "1m0s check a 7", "2m0s check a 7", "3m0s check a 7")
		b.is(true, false, 0)

		b.answer("check a", errors.New("HTTP 503"))
		b.expect(2*time.Minute, "4m0s check a 7", "5m0s check a 7")
		b.is(true, false, 1)

		b.answer("check a", errElsewhere)
		b.expect(time.Minute, "6m0s check a 7", "6m0s take a 7")
		b.answer("check a", nil)
		b.expect(5*time.Second, "6m5s check a 7")
		if got, want := b.Status().Counts, (Counts{Takes: 2, FailedChecks: 2, Retakes: 1}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}, "a")
}

func TestFailingTakeBacksOffAndImpairs(t *testing.T) {
	onBench(t, func(b *bench) {
		b.answer("take b", errors.New("HTTP 429"))
		b.answer("check b", errElsewhere)
		b.hold(1)
		b.pass(retryFor)
		b.is(false, false, 1)
		b.pass(time.Second)
		b.is(true, true, 1) // a is served while no other node can take over
		b.pass(87 * time.Second)
		if n := b.Status().FailedTakes; n < 7 || n > 8 {
			t.Errorf("%d takes in 90 s, want 7 or 8", n)
		}
		b.answer("take b", nil)
		b.pass(lastRetry)
		b.is(true, false, 0)
	}, "a", "b")
}

func TestImpairmentOutlastsTheTerm(t *testing.T) {
	onBench(t, func(b *bench) {
		b.answer("take a", errHangs)
		b.answer("check a", errors.New("HTTP 401"))
		b.hold(1)
		b.expect(2*time.Minute, "0s take a 1")
		b.SetLease(1, time.Time{})
		b.expect(time.Minute, "2m0s killed", "2m15s check a 0", "2m45s check a 0")
		b.is(false, true, 1)
		b.answer("check a", errElsewhere)
		b.expect(standbyRetry, "3m45s check a 0")
		b.is(false, false, 0)
		if !b.Status().Unproven {
			t.Error("a check counts as proof that a take would succeed")
		}
		b.answer("take a", nil)
		b.hold(2)
		if b.pass(0); b.Status().Unproven {
			t.Error("unproven after a take")
		}
	}, "a")
}

func TestTakeEndsWithTheLease(t *testing.T) {
	onBench(t, func(b *bench) {
		b.answer("take a", errHangs)
		b.SetLease(1, time.Now().Add(time.Second))
		b.expect(500*time.Millisecond, "0s take a 1")
		b.SetLease(1, time.Now().Add(time.Second))
		b.expect(time.Minute, "1.5s killed")
		if b.Status().Taking {
			t.Error("still taking")
		}
		b.answer("take a", nil)
		b.hold(2)
		b.expect(0, "1m0.5s take a 2")
		b.answer("take a", errHangs)
		b.hold(3)
		b.is(false, false, 0) // another node may have held it between the terms
		b.expect(0, "1m0.5s take a 3")
	}, "a")
}

func TestStandbyOnlyChecks(t *testing.T) {
	onBench(t, func(b *bench) {
		b.answer("check -", errElsewhere)
		b.expect(150*time.Minute, "5s check - 0", "1h0m5s check - 0", "2h0m5s check - 0")
		b.is(false, false, 0)
	}, NoAddress)
}

func TestRemovedAddressIsForgotten(t *testing.T) {
	onBench(t, func(b *bench) {
		b.answer("take a", errors.New("no such address"))
		b.answer("check a", errElsewhere)
		b.hold(1)
		b.pass(2 * time.Minute)
		b.is(false, true, 1)
		b.SetAddresses([]string{"b"})
		b.expect(0, "2m0s take b 1")
		b.is(true, false, 0)
	}, "a")
}

func TestFailedCheckImpairsAStandby(t *testing.T) {
	onBench(t, func(b *bench) {
		b.answer("check a", errors.New("HTTP 401"))
		b.pass(startCheck)
		b.is(false, true, 1)
		b.answer("check a", errElsewhere)
		b.pass(firstStandbyRetry)
		b.is(false, false, 0)
	}, "a")
}

func TestAddressThatIsHereNeedsNoTake(t *testing.T) {
	onBench(t, func(b *bench) {
		b.answer("take a", errors.New("HTTP 403"))
		b.hold(1)
		b.expect(10*time.Second, "0s take a 1", "0s check a 1", "5s check a 1")
		b.is(true, false, 0)
	}, "a")
}

func TestLapseOfTheLeaseDoesNotRestartTheWait(t *testing.T) {
	onBench(t, func(b *bench) {
		b.answer("take a", errHangs)
		b.SetLease(1, time.Now().Add(time.Minute))
		b.pass(time.Minute + time.Second)
		b.is(false, false, 0)
		b.hold(1)
		b.pass(impairAfter - time.Minute)
		b.is(false, true, 1)
	}, "a")
}

func TestLapseAfterAFailedCheckImpairsNoHolder(t *testing.T) {
	onBench(t, func(b *bench) {
		b.answer("check a", errors.New("HTTP 503"))
		b.SetLease(1, time.Now().Add(10*time.Second))
		b.pass(11 * time.Second)
		b.is(false, false, 1)
		b.pass(resumeWithin)
		b.is(false, false, 1)
		b.pass(resumeWithin) // it has stayed a standby
		b.is(false, true, 1)
	}, "a")
}

func TestTermWithoutAResultDoesNotPostponeTheCheck(t *testing.T) {
	for lease, want := range map[time.Duration]string{time.Second: "20s check a 0", 15 * time.Second: "25s check a 0"} {
		onBench(t, func(b *bench) {
			b.answer("check a", errors.New("no route"))
			b.expect(10*time.Second, "5s check a 0")
			b.answer("check a", errElsewhere)
			b.answer("take a", errHangs)
			b.SetLease(1, time.Now().Add(lease))
			b.expect(time.Minute, "10s take a 1", fmt.Sprint(10*time.Second+lease, " killed"), want)
			b.is(false, false, 0)
		}, "a")
	}
}
