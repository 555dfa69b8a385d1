//go:build linux

package main

import (
	"slices"
	"time"

	"pen/cluster"
)

// What is due of two nodes is not what is due of three: one of them that is alone
// decides by what it sees.

// healing is how long both of two nodes may go on to hold the address after they
// hear each other again.
const healing = time.Second

// markPair notes what two nodes may make of what they see. It is called with mu held.
func (w *world) markPair(now time.Time) {
	joined := w.hears(0, 1) && w.hears(1, 0) && !w.muted
	if joined && !w.joined {
		// Who knows more has to lead, and the address comes to it.
		w.keeper = -1
	}
	w.joined = joined
	// Both do only where neither hears that the other has it, for as long as it takes to
	// believe that, and where both of them see the gateway. That ends when both hear.
	since := now
	if !w.began.IsZero() {
		since = w.began
	}
	switch {
	case !joined && w.deaf.IsZero():
		w.deaf = since
	case joined && !w.apart.IsZero():
		if from := w.both(); now.After(from) {
			w.doubt = append(w.doubt, span{from, now.Add(healing)})
			w.reunited = now
		}
		w.apart = time.Time{}
	}
	if joined {
		w.deaf = time.Time{}
	} else if w.cut(0, 1) && w.cut(1, 0) && w.apart.IsZero() {
		w.apart = since
	}
	// Who can send nothing to the other lets go for it.
	if w.cut(0, 1) != w.cut(1, 0) && now.Sub(w.deaf) > w.silence()/2 {
		w.keeper = -1
	}
}

// silence is how long one of two nodes waits at least before it takes the address.
func (w *world) silence() time.Duration {
	if w.fast {
		return cluster.FallbackShortSilence
	}
	return cluster.FallbackSilence
}

func (w *world) setFast(fast bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fast = fast
}

// both is from when on both may hold the address. A node counts the silence from the last heartbeat,
// which can precede the cut by one interval.
func (w *world) both() time.Time {
	interval := heartbeat / 5
	if w.fast {
		interval /= 2
	}
	if from := w.deaf.Add(w.silence() - interval); from.After(w.apart) {
		return from
	}
	return w.apart
}

// pairNeed reports whether one of two nodes has to hold the address.
func (w *world) pairNeed() (n need) {
	if w.counts(0) && w.counts(1) && w.joined && (w.nodes[0].able() || w.nodes[1].able()) {
		return soon
	}
	for is := range w.nodes {
		other := 1 - is
		switch {
		case !w.counts(is) || !w.nodes[is].able() || w.cut(is, gatewaySide) || w.cut(gatewaySide, is):
		case is == w.keeper:
			return soon
		case !w.alive(other) || w.cut(is, other) && w.cut(other, is):
			n = late
		}
	}
	return n
}

// alive reports whether it may do anything on the network.
func (w *world) alive(n int) bool { return w.nodes[n].running && w.nodes[n].linked }

func (w *world) hears(n, other int) bool {
	return w.alive(n) && w.alive(other) && !w.cut(other, n)
}

// excuses are the spans in which both of two nodes may have answered. What is over
// is forgotten.
func (w *world) excuses() []span {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.doubt
	w.doubt = slices.DeleteFunc(slices.Clone(all), func(s span) bool { return s.to.Before(time.Now()) })
	if from := w.both(); !w.apart.IsZero() && time.Now().After(from) {
		all = append(all, span{from, time.Now()})
	}
	return all
}
