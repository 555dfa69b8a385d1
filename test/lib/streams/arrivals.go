package streams

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Arrivals is short connections at a steady rate.
type Arrivals struct {
	stop    chan struct{}
	running sync.WaitGroup

	mu     sync.Mutex // guards report
	report Report
}

// Arrive makes spec.Count connections a second until Stop. Each makes one exchange and closes. One
// that has no answer after patience has hung. A lost SYN is repeated after a second, so with more
// patience it shows as a stall.
func Arrive(dial Dialer, spec Spec, patience time.Duration) *Arrivals {
	a := &Arrivals{stop: make(chan struct{})}
	spec.Kind = Exchange
	a.running.Go(func() {
		every := time.Second / time.Duration(spec.Count)
		pace := time.NewTicker(every)
		defer pace.Stop()
		for due := time.Now(); ; {
			// A ticker drops the ticks of a busy machine; the rate must not depend on that.
			for ; !due.After(time.Now()); due = due.Add(every) {
				a.running.Go(func() { a.visit(dial, spec, patience) })
			}
			select {
			case <-pace.C:
			case <-a.stop:
				return
			}
		}
	})
	return a
}

func (a *Arrivals) visit(dial Dialer, spec Spec, patience time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	began := time.Now()
	s, err := connect(ctx, dial, spec)
	took := time.Since(began)
	size := 0
	if err == nil {
		size = len(s.up.block) + len(s.down.block)
		s.tcp.Close()
	}
	a.count(spec, took, size, err)
}

func (a *Arrivals) count(spec Spec, took time.Duration, size int, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err != nil {
		a.report.Failures = append(a.report.Failures, Failure{Spec: spec, At: time.Now(), Err: err})
		return
	}
	a.report.Intact++
	a.report.Stalls = append(a.report.Stalls, took)
	a.report.Bytes += int64(size)
}

// Stop waits for the connections that are under way, and reports on all. It must be called once.
func (a *Arrivals) Stop() Report {
	close(a.stop)
	a.running.Wait()
	slices.Sort(a.report.Stalls)
	return a.report
}
