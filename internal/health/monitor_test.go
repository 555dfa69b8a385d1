package health

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// fleet is servers that are watched; each is well unless it is ill or hangs.
type fleet struct {
	*Monitor[int]
	mu         sync.Mutex // guards the rest
	ill, hangs map[int]bool
	tried      map[int][]time.Duration // since the start
	under      int
	most       int // under way at once
	began      time.Time
	changes    []string
}

func (f *fleet) server(i int) *Server {
	return &Server{Dial: func(ctx context.Context, _ string) (net.Conn, error) {
		f.mu.Lock()
		f.tried[i] = append(f.tried[i], time.Since(f.began))
		f.under++
		f.most = max(f.most, f.under)
		ill, hangs := f.ill[i], f.hangs[i]
		f.mu.Unlock()
		defer func() {
			f.mu.Lock()
			f.under--
			f.mu.Unlock()
		}()
		if hangs {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if ill {
			return nil, syscall.ECONNREFUSED
		}
		c, other := net.Pipe()
		other.Close()
		return c, nil
	}}
}

func (f *fleet) note(i int, r Result) {
	if !r.Changed {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.changes = append(f.changes, fmt.Sprintf("%d down=%v %v", i, r.Down, r.Err))
}

// set makes servers ill, or well again.
func (f *fleet) set(which map[int]bool, to bool, servers ...int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, i := range servers {
		which[i] = to
	}
}

// happened returns what has changed since the last time.
func (f *fleet) happened() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	c := f.changes
	f.changes = nil
	return c
}

func (f *fleet) plans(n int, p Plan) map[int]Plan {
	all := map[int]Plan{}
	for i := range n {
		p.Server = f.server(i)
		all[i] = p
	}
	return all
}

var everySecond = Plan{Check: must("tcp"), Interval: time.Second, Timeout: time.Second, Rise: 1, Fall: 2}

func must(text string) *Check {
	c, err := ParseText(text)
	if err != nil {
		panic(err)
	}
	return c
}

func watching(t *testing.T, test func(f *fleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{ill: map[int]bool{}, hangs: map[int]bool{}, tried: map[int][]time.Duration{}, began: time.Now()}
		f.Monitor = NewMonitor(f.note)
		ctx, cancel := context.WithCancel(t.Context())
		var run sync.WaitGroup
		run.Go(func() { f.Run(ctx) })
		test(f)
		cancel()
		run.Wait()
	})
}

func TestServersChangeOnceWithTheirReason(t *testing.T) {
	watching(t, func(f *fleet) {
		f.Set(f.plans(3, everySecond))
		time.Sleep(10 * time.Second)
		if got := f.happened(); got != nil {
			t.Errorf("all are well, and got %v", got)
		}
		f.set(f.ill, true, 1)
		time.Sleep(1500 * time.Millisecond) // an interval, and a quarter of one to be sure
		if got, want := f.happened(), []string{"1 down=true connection refused"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		time.Sleep(time.Minute)
		if got := f.happened(); got != nil {
			t.Errorf("nothing has changed, and got %v", got)
		}
		f.set(f.ill, false, 1)
		time.Sleep(1100 * time.Millisecond)
		if got, want := f.happened(), []string{"1 down=false <nil>"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		f.set(f.hangs, true, 2)
		time.Sleep(3100 * time.Millisecond)
		if got, want := f.happened(), []string{"2 down=true no answer in 1 s"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestOneResultAmongOthersChangesNothing(t *testing.T) {
	watching(t, func(f *fleet) {
		p := everySecond
		p.Rise, p.Fall = 3, 3
		f.Set(f.plans(1, p))
		time.Sleep(10 * time.Second)
		// Two failures, then one success, are no row of three.
		for range 5 {
			f.set(f.ill, true, 0)
			n := f.Figures().Failed
			for f.Figures().Failed < n+2 {
				time.Sleep(time.Millisecond)
			}
			f.set(f.ill, false, 0)
			time.Sleep(2 * time.Second)
		}
		if got := f.happened(); got != nil {
			t.Errorf("got %v", got)
		}
	})
}

func TestWhatWasKnownCounts(t *testing.T) {
	watching(t, func(f *fleet) {
		p := everySecond
		p.Down = true
		f.set(f.ill, true, 0)
		f.Set(f.plans(2, p))
		time.Sleep(2 * time.Second)
		if got, want := f.happened(), []string{"1 down=false <nil>"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		// Other settings are no reason to forget it.
		p.Down, p.Interval = false, 5*time.Second
		f.Set(f.plans(2, p))
		time.Sleep(20 * time.Second)
		if got := f.happened(); got != nil {
			t.Errorf("got %v", got)
		}
		f.Set(nil)
		n := f.Figures().Checks
		time.Sleep(time.Minute)
		if got := f.Figures().Checks; got != n {
			t.Errorf("%d checks of nobody", got-n)
		}
	})
}

func TestAThousandServersWithoutABurst(t *testing.T) {
	watching(t, func(f *fleet) {
		f.Set(f.plans(1000, everySecond))
		time.Sleep(20 * time.Second)
		f.Set(nil)
		synctest.Wait()
		var starts []time.Duration
		for i, all := range f.tried {
			if n := len(all); n < 18 || n > 23 {
				t.Errorf("server %d was checked %d times in 20 s", i, n)
			}
			starts = append(starts, all...)
		}
		slices.Sort(starts)
		// 1000 a second are 20 in 20 ms.
		for i := range starts {
			if n, _ := slices.BinarySearch(starts[i:], starts[i]+20*time.Millisecond); n > 60 {
				t.Fatalf("%d checks within 20 ms, %v after the start", n, starts[i])
			}
		}
	})
}

func TestAStandbyOfADatabaseIsDownAtOnce(t *testing.T) {
	watching(t, func(f *fleet) {
		p := everySecond
		p.Check, p.Server = must("postgres primary"), scripted(script{keeps: true, says: "NZ\x00\x00\x00\x05ID\x00\x00\x00\x05tZ\x00\x00\x00\x05I"})
		f.Set(map[int]Plan{0: p})
		synctest.Wait()
		if got, want := f.happened(), []string{"0 down=true a standby, not the primary"}; !slices.Equal(got, want) {
			t.Errorf("after one check: got %q, want %q", got, want)
		}
	})
}

func TestChecksUnderWayHaveABound(t *testing.T) {
	watching(t, func(f *fleet) {
		for i := range 2000 {
			f.set(f.hangs, true, i)
		}
		f.Set(f.plans(2000, everySecond))
		time.Sleep(time.Minute)
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.most != maxRunning || f.Figures().Late == 0 {
			t.Errorf("%d under way at once, %d late", f.most, f.Figures().Late)
		}
		if got := len(f.changes); got != 2000 {
			t.Errorf("%d of 2000 are down", got)
		}
	})
}

// TestRehearsal: a node without the clients checks and decides nothing. When it gets them it begins
// with what the others have found, and one check more is enough to know better.
func TestRehearsal(t *testing.T) {
	for _, c := range []struct {
		name      string
		ill, down bool // what this node sees, and what the others say
		want      string
	}{
		{"both well", false, false, ""},
		{"both ill", true, true, ""},
		{"out of reach from here", true, false, "0 down=true connection refused"},
		{"out of reach from there", false, true, "0 down=false <nil>"},
	} {
		t.Run(c.name, func(t *testing.T) {
			watching(t, func(f *fleet) {
				p := everySecond
				p.Rise, p.Fall, p.Interval, p.ObserveOnly = 3, 3, 10*time.Second, true
				f.set(f.ill, c.ill, 0)
				f.Set(f.plans(1, p))
				time.Sleep(time.Minute)
				synctest.Wait()
				if got := f.happened(); got != nil {
					t.Errorf("it has decided: %v", got)
				}
				if n := len(f.tried[0]); n < 6 || n > 7 {
					t.Errorf("%d checks in a minute", n)
				}
				p.ObserveOnly, p.Down, p.Interval = false, c.down, time.Second
				f.Set(f.plans(1, p))
				time.Sleep(time.Millisecond)
				if got := fmt.Sprint(append(f.happened(), "")[0]); got != c.want {
					t.Errorf("with the clients: got %q, want %q", got, c.want)
				}
			})
		})
	}
}

// An observer was cut off for a while, and takes over just as the server fails.
func TestObserversPastFailuresDoNotCount(t *testing.T) {
	watching(t, func(f *fleet) {
		p := everySecond
		p.Fall, p.Interval, p.FastInterval, p.ObserveOnly = 3, 10*time.Second, time.Second, true
		f.set(f.ill, true, 0)
		f.Set(f.plans(1, p))
		time.Sleep(12 * time.Second)
		f.set(f.ill, false, 0)
		time.Sleep(1500 * time.Millisecond)
		f.set(f.ill, true, 0)
		p.ObserveOnly, p.Interval = false, time.Second
		f.Set(f.plans(1, p))
		time.Sleep(1500 * time.Millisecond)
		if got := f.happened(); got != nil {
			t.Errorf("after two failures: %v", got)
		}
		time.Sleep(time.Second)
		if got := f.happened(); len(got) != 1 {
			t.Errorf("after three failures: got %v, want the server down", got)
		}
	})
}

func TestObserverThatAgreesChecksSeldom(t *testing.T) {
	for _, down := range []bool{false, true} {
		watching(t, func(f *fleet) {
			p := everySecond
			p.Interval, p.FastInterval, p.ObserveOnly, p.Down = 10*time.Second, time.Second, true, !down
			f.set(f.ill, down, 0)
			f.Set(f.plans(1, p))
			p.Down = down // the verdict of the node that decides
			f.Set(f.plans(1, p))
			time.Sleep(time.Minute)
			synctest.Wait()
			if n := len(f.tried[0]); n < 6 || n > 8 {
				t.Errorf("down %t: %d checks in a minute", down, n)
			}
		})
	}
}

// TestAThousandRehearsals: nobody waits for them, so they are spread over all of their time, also
// when the clients have just left.
func TestAThousandRehearsals(t *testing.T) {
	watching(t, func(f *fleet) {
		f.Set(f.plans(1000, everySecond))
		time.Sleep(5 * time.Second)
		p := everySecond
		p.Interval, p.ObserveOnly = 20*time.Second, true
		f.Set(f.plans(1000, p))
		from := time.Since(f.began)
		time.Sleep(time.Minute)
		f.Set(nil)
		synctest.Wait()
		var starts []time.Duration
		for _, all := range f.tried {
			for _, at := range all {
				if at > from {
					starts = append(starts, at)
				}
			}
		}
		slices.Sort(starts)
		// 1000 in 20 s are 50 in a second, and about twice that where jitter lets two rounds overlap.
		// Spread as for clients they would be 500.
		for i := range starts {
			if n, _ := slices.BinarySearch(starts[i:], starts[i]+time.Second); n > 150 {
				t.Fatalf("%d checks within a second, %v after the start", n, starts[i])
			}
		}
	})
}

func TestFastInterval(t *testing.T) {
	for fast, want := range map[time.Duration]time.Duration{0: time.Second / 4, time.Second: time.Second, 3 * time.Second: 3 * time.Second} {
		watching(t, func(f *fleet) {
			p := everySecond
			p.FastInterval, p.Fall, p.Rise = fast, 3, 3
			plans := f.plans(2, p)
			p.Server, p.Down = f.server(1), true
			plans[1] = p // rises while the other falls
			f.set(f.ill, true, 0)
			f.Set(plans)
			time.Sleep(10 * time.Second)
			f.mu.Lock()
			defer f.mu.Unlock()
			for server := range 2 {
				for i, want := range []time.Duration{want, want, time.Second} {
					if got := f.tried[server][i+1] - f.tried[server][i]; got < want*9/10 || got > want+minWakeInterval {
						t.Errorf("fast interval %v, server %d: pause %d is %v, want %v", fast, server, i, got, want)
					}
				}
			}
		})
	}
}

func TestFewServersAreCheckedTogether(t *testing.T) {
	watching(t, func(f *fleet) {
		f.Set(f.plans(6, everySecond))
		time.Sleep(3500 * time.Millisecond)
		f.mu.Lock()
		defer f.mu.Unlock()
		moments := map[time.Duration]bool{}
		for i := range 6 {
			moments[f.tried[i][3]] = true
			if got, want := f.tried[i][3]-f.tried[i][2], 950*time.Millisecond; got != want {
				t.Errorf("server %d: a pause of %v, want %v", i, got, want)
			}
		}
		if len(moments) > 2 { // the first checks may lie on both sides of a grid line
			t.Errorf("the fourth checks were at %v, want at most two moments", moments)
		}
	})
}
