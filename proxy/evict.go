package proxy

import (
	"context"
	"slices"
	"time"

	"pen/proxy/internal/wait"
)

// When all places of a service are taken and clients wait for one, connections whose
// client has closed give way, longest first, and then those whose client does not answer.
// One that is open on both sides and answers is never cut: who comes waits. Whoever finds no place says so
// once, see fullSignal; all else is done beside the traffic, in steps that are bounded.

const (
	evictionInterval  = 250 * time.Millisecond
	maxEvictionScan   = 1024             // looked at by a loop in one step
	reprobeAfter      = 30 * time.Second // until somebody who has answered is asked again
	evictionIdleSteps = 12               // steps in which nobody waited, after which all is well
)

// runEviction makes room at f whenever clients wait for it, until ctx ends.
func (p *Proxy) runEviction(ctx context.Context, f *frontend) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.fullSignal:
		}
		for before, idle := 0, 0; idle < evictionIdleSteps || p.engine.isFull(f); {
			n, unplaced := 0, int(f.unplaced.Swap(0))
			if p.engine.isFull(f) {
				n = p.engine.waitingClients(f) + unplaced
			}
			if idle++; n > 0 {
				idle = 0
				if before == 0 {
					f.saturated.Add(1)
				}
				p.engine.evictConns(f, n)
				p.warnFull(f, n)
			}
			if idle == evictionIdleSteps {
				p.engine.stopEviction()
			}
			before = n
			if !wait.Sleep(ctx, evictionInterval) {
				return
			}
		}
	}
}

// requestEviction has room made for a client that has found none, and is in no backlog of f.
func (f *frontend) requestEviction() {
	f.unplaced.Add(1)
	f.fullSignal.Send()
}

func (p *Proxy) warnFull(f *frontend, waiting int) {
	if f.fullLog.allow(time.Now(), shortageLogEvery) {
		p.log.Warn("connection limit reached, clients wait", "service", f.name, "connections", f.conns.Load(),
			"waiting", waiting, "unanswered", f.unanswered.Load(), "evicted", f.evicted.Load())
	}
}

// evictionQueue is a line of connections that may give way, the longest in it first.
type evictionQueue[C any] struct{ entries []C }

// add appends one. Those that are over leave when there is no more room, so the line is never
// more than twice as long as it has to be.
func (e *evictionQueue[C]) add(c C, there func(C) bool) {
	if len(e.entries) == cap(e.entries) {
		e.entries = slices.DeleteFunc(e.entries, func(c C) bool { return !there(c) })
		e.entries = slices.Grow(e.entries, len(e.entries)+16)
	}
	e.entries = append(e.entries, c)
}

// entryState is what is found of a connection in an evictionQueue.
type entryState uint8

const (
	entryClosed    entryState = iota // leaves the line
	entryBusy                        // goes to its end
	entryEvictable                   // keeps its place
)

// evictable returns those of the first ones that may go.
func (e *evictionQueue[C]) evictable(look func(C) entryState) []C {
	n := min(len(e.entries), maxEvictionScan)
	var back []C
	at := n
	for i := n - 1; i >= 0; i-- {
		switch c := e.entries[i]; look(c) {
		case entryEvictable:
			at--
			e.entries[at] = c
		case entryBusy:
			back = append(back, c)
		}
	}
	found := slices.Clone(e.entries[at:n])
	slices.Reverse(back)
	e.entries = append(e.entries[at:], back...)
	return found
}
