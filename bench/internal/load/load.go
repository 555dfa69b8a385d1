// Package load has the clients and servers of the benchmarks. It gives several proxies equal
// work, and checks every answer. The caller reads the clocks.
package load

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// Protocol is what clients speak.
type Protocol int

// An operation is one request and its response.
const (
	HTTP      Protocol = iota // HTTP/1.1
	HTTP2                     // over TLS; the servers speak HTTP/1.1
	GRPC                      // unary calls over TLS; the servers speak HTTP/2 without TLS
	TCP                       // 64 bytes each way
	UDP                       // a DNS query
	WebSocket                 // as HTTP, but after an upgrade
)

// Shape describes the work for one proxy.
type Shape struct {
	Protocol Protocol
	TLS      bool // version 1.3 with X25519, never resumed
	Password bool // requests of HTTP/1 have the password "secret" of the user ann
	Browser  bool // a browser's headers, cookies and several paths
	Keys     int  // each request of HTTP/1 has one of so many values in the query parameter room
	Down, Up int  // bytes in the bodies of HTTP, at most MaxBody
	Text     Text // if set, the responses have this text, and the proxies must compress it
	Life     int  // operations per connection; 0: no limit
	Sources  int  // client addresses
	Workers  int  // operations in flight

	// A slice has so many volleys. In a volley, every worker makes Each operations.
	Volleys, Each int
	// Rate replaces the slices: all proxies get so many operations a second, at the same time.
	Rate int
}

// Compresses reports whether the proxies compress the responses.
func (s Shape) Compresses() bool { return s.Text != Text{} }

// MaxBody is the size of the largest body.
const MaxBody = 1 << 20

var filler = bytes.Repeat([]byte("x"), MaxBody)

// A worker makes one operation per call.
type worker func() error

// A target is a proxy with its clients.
type target struct {
	Shape
	addr    netip.AddrPort
	network netip.Addr
	workers []worker
	lost    atomic.Int64 // datagrams
	dialed  atomic.Int64 // connections
	text    []byte       // the body, with Text
	packed  atomic.Int64 // bytes of compressed bodies
}

// Clients are the clients of all proxies. Their connections last as long as the process.
type Clients struct {
	shape   Shape
	targets []*target
	took    []time.Duration // by target
}

// Connect makes each worker's first operation. Source addresses are from the /16 at network.
func Connect(s Shape, network netip.Addr, proxies []netip.AddrPort) (*Clients, error) {
	c := &Clients{shape: s}
	var text []byte
	if s.Compresses() {
		var err error
		if text, err = s.Text.read(s.Down); err != nil {
			return nil, err
		}
	}
	for _, addr := range proxies {
		c.targets = append(c.targets, &target{Shape: s, addr: addr, network: network, text: text})
	}
	// The proxies take turns, so that none has its sockets better placed in memory.
	for range s.Workers {
		for _, t := range c.targets {
			w := t.nextWorker()
			if err := t.repeat(w, 1); err != nil {
				return nil, err
			}
			t.workers = append(t.workers, w)
		}
	}
	return c, nil
}

func (t *target) nextWorker() worker {
	switch n := len(t.workers); {
	case t.Protocol != HTTP2 && t.Protocol != GRPC:
		return newClient(t).operate
	case n%streamsPerConnection == 0:
		return newHTTP2Client(t).operate
	default:
		return t.workers[n-1]
	}
}

func (t *target) repeat(w worker, times int) error {
	for range times {
		if err := w(); err != nil {
			return fmt.Errorf("client of %s: %w", t.addr, err)
		}
	}
	return nil
}

// Run works for about d, and returns the number of operations that each proxy got. It fails at a
// wrong answer, or if a proxy loses more than 1 % of the datagrams.
func (c *Clients) Run(d time.Duration) (operations int, err error) {
	for _, t := range c.targets {
		t.packed.Store(0)
	}
	run := c.runSlices
	if c.shape.Rate > 0 {
		run = c.runAtRate
	}
	if operations, err = run(d); err != nil {
		return 0, err
	}
	for _, t := range c.targets {
		if lost := int(t.lost.Swap(0)); lost > operations/100 {
			return 0, fmt.Errorf("%s lost %d of %d datagrams", t.addr, lost, operations)
		}
	}
	return operations, nil
}

// Took returns how long each proxy's slices have lasted in the last Run.
func (c *Clients) Took() []time.Duration { return c.took }

func (c *Clients) runSlices(d time.Duration) (operations int, err error) {
	c.took = make([]time.Duration, len(c.targets))
	for start := time.Now(); operations == 0 || time.Since(start) < d; {
		for _, i := range rand.Perm(len(c.targets)) {
			began := time.Now()
			if err := c.targets[i].slice(); err != nil {
				return 0, err
			}
			c.took[i] += time.Since(began)
		}
		operations += c.shape.Volleys * c.shape.Workers * c.shape.Each
	}
	return operations, nil
}

func (t *target) slice() error {
	for range t.Volleys {
		var volley errgroup.Group
		for _, w := range t.workers {
			volley.Go(func() error { return t.repeat(w, t.Each) })
		}
		if err := volley.Wait(); err != nil {
			return err
		}
	}
	return nil
}

func (c *Clients) runAtRate(d time.Duration) (operations int, err error) {
	// Only whole periods keep the rate exact.
	period := time.Duration(c.shape.Workers) * time.Second / time.Duration(c.shape.Rate)
	periods := max(1, int(d.Round(period)/period))
	var all errgroup.Group
	for _, t := range c.targets {
		for _, w := range t.workers {
			all.Go(func() error { return t.pace(w, period, periods) })
		}
	}
	return periods * c.shape.Workers, all.Wait()
}

// pace makes one operation at a random moment of each period.
func (t *target) pace(w worker, period time.Duration, periods int) error {
	start := time.Now()
	for i := range periods {
		time.Sleep(time.Until(start.Add(time.Duration(i)*period + rand.N(period))))
		if err := t.repeat(w, 1); err != nil {
			return err
		}
	}
	return nil
}
