//go:build linux

package main

import (
	"slices"
	"time"
)

// outage is a while in which clients of a server need not be answered.
type outage struct {
	span
	server string // empty: all servers
	node   string // it counts only if this one has had the address; empty: it counts
	// shunned means that pen may have noticed, and then gives its clients to others.
	shunned bool
}

// backTime is how long a server may take to get its clients after an outage: pen tries
// it once a second, a tenth more or less.
const backTime = 1300 * time.Millisecond

// suffer begins an outage. It lasts until it is ended.
func (w *world) suffer(o outage) (end func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	o.from = time.Now()
	known := &o
	w.outages = append(w.outages, known)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if known.to.IsZero() {
			known.to = time.Now()
			if known.shunned {
				known.to = known.to.Add(backTime)
			}
		}
	}
}

// memory is how long an outage is remembered: a client whose server is not the same after
// it may come late.
const memory = 30 * time.Second

// suffered are the outages of late. These nodes have had the address since that moment.
func (w *world) suffered(since time.Time, owners []string) (all []outage) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.outages = slices.DeleteFunc(w.outages, func(o *outage) bool { return !o.to.IsZero() && o.to.Before(since.Add(-memory)) })
	for _, o := range w.outages {
		if slices.Contains(owners, o.node) && (o.to.IsZero() || o.to.After(since)) {
			o.node = ""
		}
		if o.node == "" {
			all = append(all, *o)
		}
	}
	return all
}

// hits reports whether a client of that server may suffer from it in that while.
func (o outage) hits(server string, from, to time.Time) bool {
	return (o.server == "" || o.server == server) && to.After(o.from) && (o.to.IsZero() || from.Before(o.to))
}
