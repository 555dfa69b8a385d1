package election

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// TransferPolicy remembers what a leader has tried in order to transfer the address.
type TransferPolicy struct {
	preemptor      string // who has a better priority, and since when
	preemptorSince time.Time
	NotBefore      time.Time // nothing is transferred before
	LargerSince    time.Time // since when another could hold more than this node, which holds some

	// NobodyReady is the term in which the last SuccessorWait has found nobody; zero: it has found somebody.
	NobodyReady atomic.Uint64

	mu         sync.Mutex           // guards what follows
	retryAfter map[string]time.Time // who did not take it, and until when it is not asked again; another need not wait
}

// IsSustained reports whether it has been so for a moment that another could hold more. When a
// switch dies all nodes lose it, and not all of them have noticed: a move would cut the
// connections of the healthy network for nothing.
func (p *TransferPolicy) IsSustained(now time.Time, moment time.Duration) bool {
	if p.LargerSince.IsZero() {
		p.LargerSince = now
	}
	return now.Sub(p.LargerSince) >= moment
}

// Successor is who gets the address now, if it is to be the best one and has to be
// transferred; empty: nobody yet. Who did not take it a moment ago is asked again after
// a pause. A leader that can not hold the address does not wait for that one while
// there is another: nobody has the address meanwhile.
func (p *TransferPolicy) Successor(now time.Time, best string, serves bool, another func() string) string {
	switch {
	case now.Before(p.NotBefore):
		return ""
	case !p.InBackoff(best, now):
		return best
	case serves:
		return ""
	}
	return another()
}

// RecordFailure notes that a node did not take the address, and is not asked again before then.
func (p *TransferPolicy) RecordFailure(id string, until time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.retryAfter == nil {
		p.retryAfter = map[string]time.Time{}
	}
	p.retryAfter[id] = until
}

// ClearFailures forgets them: somebody took it.
func (p *TransferPolicy) ClearFailures() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.retryAfter = nil
}

// InBackoff reports whether a node did not take the address a moment ago.
func (p *TransferPolicy) InBackoff(id string, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Before(p.retryAfter[id])
}

// SuccessorWait is how a leader that can not hold the address chooses who gets it. Nobody has it
// meanwhile, and who is still thought to be there may have gone a moment ago: only who has
// the log of this term and answers is ready.
type SuccessorWait struct {
	Moment  time.Duration        // for the best one, until another that can hold as many will do
	Timeout time.Duration        // until any will do, and the end
	Leads   func() bool          // this node still does
	IsReady func(id string) bool // it can take over now
	Other   func() Candidate     // the best one that is ready; zero: none is
}

// Run waits, with the best node by rank to begin with; empty: nobody is ready.
func (w SuccessorWait) Run(ctx context.Context, best Candidate) string {
	began, look := time.Now(), time.NewTicker(time.Millisecond)
	defer look.Stop()
	for w.Leads() {
		if w.IsReady(best.ID) {
			return best.ID
		}
		waited := time.Since(began)
		if waited >= w.Moment {
			if o := w.Other(); o.ID != "" && (waited >= w.Timeout || o.Capacity.Compare(best.Capacity) >= 0) {
				return o.ID
			}
		}
		if waited >= w.Timeout {
			return ""
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return ""
		}
	}
	return ""
}
