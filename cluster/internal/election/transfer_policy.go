package election

import (
	"context"
	"sync/atomic"
	"time"

	"pen/internal/wait"
)

// TransferPolicy is the leader's state for deciding when, and to which node, to transfer the
// address.
type TransferPolicy struct {
	preemptor      string // the ready node with a better priority
	preemptorSince time.Time
	NotBefore      time.Time // nothing is transferred before
	LargerSince    time.Time // since when another node has had more capacity than this one, which holds some

	// NobodyReady is the term in which the last SuccessorWait found no successor; zero if it found
	// one.
	NobodyReady atomic.Uint64
}

// IsSustained reports whether another node has had more capacity for at least moment. When a switch
// fails all nodes lose it, but do not notice at the same time; a move then would needlessly cut the
// connections on the healthy network.
func (p *TransferPolicy) IsSustained(now time.Time, moment time.Duration) bool {
	if p.LargerSince.IsZero() {
		p.LargerSince = now
	}
	return now.Sub(p.LargerSince) >= moment
}

// Successor returns the node to transfer the address to now, or "" to wait. That is best, unless
// best is in backoff after a failed transfer. Then a leader that still serves waits, while one that
// cannot hold the address picks another, because no node holds it meanwhile.
func (p *TransferPolicy) Successor(now time.Time, best string, inBackoff, serves bool, another func() string) string {
	switch {
	case now.Before(p.NotBefore):
		return ""
	case !inBackoff:
		return best
	case serves:
		return ""
	}
	return another()
}

// SuccessorWait chooses the successor of a leader that cannot hold the address. No node holds it
// meanwhile, and a node that seems alive may have just failed, so only a node that responds and has
// this term's log counts as ready.
type SuccessorWait struct {
	PreferBestFor time.Duration        // wait for the best node; then one with the same capacity will do
	Timeout       time.Duration        // then any ready node will do, or the wait fails
	Leads         func() bool          // reports whether this node is still the leader
	IsReady       func(id string) bool // reports whether the node can take over now
	Other         func() Candidate     // the best one that is ready; zero: none is
}

// Run waits for a ready successor, preferring best, and returns its id, or "" if there is none.
func (w SuccessorWait) Run(ctx context.Context, best Candidate) string {
	began := time.Now()
	for w.Leads() {
		if w.IsReady(best.ID) {
			return best.ID
		}
		waited := time.Since(began)
		if waited >= w.PreferBestFor {
			if o := w.Other(); o.ID != "" && (waited >= w.Timeout || o.Capacity.Compare(best.Capacity) >= 0) {
				return o.ID
			}
		}
		if waited >= w.Timeout || !wait.Sleep(ctx, time.Millisecond) {
			return ""
		}
	}
	return ""
}
