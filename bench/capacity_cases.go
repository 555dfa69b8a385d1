//go:build linux

package main

import (
	"cmp"
	"time"

	"pen/bench/internal/load"
)

// capacity has the settings of a case in which each proxy gets as much work as it can do. The
// shape's Workers are the connections.
type capacity struct {
	Share    int           // percent of a core for each proxy; 0 in all other cases
	Ramp     time.Duration // before the warm-up, in which the clients connect without the limit
	Streams  int           // requests at once on a connection of HTTP/2
	Requests int           // in a turn, instead of its Time; each has a new connection
	Overload bool          // new clients arrive at twice the rate at which pen can serve them
	NoReuse  bool          // clients do not share server connections
}

// HasManyClients reports whether the peers need more than their usual limits.
func (b benchmark) HasManyClients() bool { return b.Share > 0 && b.Workers > 1000 }

// capacityCases returns the cases of the page's section on capacity.
func capacityCases() []benchmark {
	const few, many, ms = 50, 2000, time.Millisecond
	plain := func(connections int) load.Shape { return load.Shape{Workers: connections} }
	https := func(connections int) load.Shape { return load.Shape{TLS: true, Workers: connections} }
	h2 := func(connections int) load.Shape {
		return load.Shape{Protocol: load.HTTP2, TLS: true, Workers: connections}
	}
	download := load.Shape{TLS: true, Down: load.MaxBody, Workers: 8}
	browsers := load.Shape{TLS: true, Browser: true, Down: 8000, Life: 20, Sources: 50_000, Workers: few, Volleys: 1, Each: 20}
	overload := func(name string, noReuse bool) benchmark {
		return benchmark{
			Name: name, Shape: https(20), Rounds: 2, Time: 3 * time.Second,
			Share: 20, Requests: 1000, Overload: true, NoReuse: noReuse,
			// A proxy that serves in order of arrival falls behind by the clients' patience in this time.
			WarmUp: 4500 * ms,
		}
	}
	all := []benchmark{
		{Name: "capacity-http", Shape: plain(few)},
		{Name: "capacity-https", Shape: https(few)},
		{Name: "capacity-h2", Shape: h2(few), Streams: 4},
		{Name: "capacity-tls", Shape: https(few), Requests: 1000},
		{Name: "capacity-down", Shape: download},

		{Name: "capacity-http-many", Shape: plain(many), Ramp: 600 * ms},
		{Name: "capacity-https-many", Shape: https(many), Ramp: 5000 * ms},
		{Name: "capacity-h2-many", Shape: h2(many), Ramp: 5000 * ms},
		{Name: "capacity-tls-many", Shape: https(many), Requests: many, Rounds: 5},

		{Name: "capacity-site", Shape: browsers, Cluster: true, Site: true, Rounds: 6, Time: time.Second},
		overload("capacity-overload", false),
		overload("capacity-overload-no-reuse", true),
	}
	for i := range all {
		all[i].setCapacityDefaults()
	}
	return all
}

func (b *benchmark) setCapacityDefaults() {
	b.OwnCore = true
	b.Share = cmp.Or(b.Share, 40)
	b.Streams = cmp.Or(b.Streams, 1)
	if b.HasManyClients() { // they are served in waves, of which a turn must have several
		b.Rounds = cmp.Or(b.Rounds, 4)
		b.WarmUp = 400 * time.Millisecond
		b.Time = time.Second
	}
	b.Ramp = cmp.Or(b.Ramp, 100*time.Millisecond)
	b.Rounds = cmp.Or(b.Rounds, 6)
	b.WarmUp = cmp.Or(b.WarmUp, 100*time.Millisecond)
	b.Time = cmp.Or(b.Time, 500*time.Millisecond)
}
