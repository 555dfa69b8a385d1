//go:build linux

package main

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"pen/internal/base/wait"
	"pen/test/lab"
	"pen/test/streams"
)

// scenario is one case of -moves or -survive: something that befalls a holder with open connections.
type scenario struct {
	name, what string
	survive    bool // it belongs to -survive, and its services have that keyword
	oneIn      int  // of the rounds that were asked for it gets one in so many; 0: all
	penOnly    bool

	nodes    int           // 0: 3
	loss     int           // frames in a thousand
	delay    time.Duration // each way
	services []service
	load     []streams.Spec
	arrivals int // new connections a second, beside load
	requests int // clients of each HTTP version, beside load

	do   func(ctx context.Context, s *stage, holder *lab.Node) error
	undo func(*stage, *lab.Node) error // before the node's programs are started again; may be nil
}

// service is a port of the virtual address.
type service struct {
	name       string
	port, to   int // to is the servers' port
	connMax    int
	tls, parse bool // the proxy terminates TLS; it parses HTTP
}

// addr is where clients connect.
func (s service) addr() string { return netip.AddrPortFrom(lab.VIP, uint16(s.port)).String() }

var (
	plainService  = service{name: "plain", port: 800, to: streams.PlainPort, connMax: 3000}
	tlsService    = service{name: "tls", port: 801, to: streams.PlainPort, connMax: 1000, tls: true}
	webService    = service{name: "web", port: 802, to: streams.WebPort, connMax: 1000, parse: true}
	httpsService  = service{name: "https", port: 803, to: streams.WebPort, connMax: 1000, tls: true, parse: true}
	opaqueService = service{name: "opaque", port: 804, to: streams.TLSPort, connMax: 1000}
	// crowdService is as large as a limit of 20,000 open files allows.
	crowdService = service{name: "crowd", port: 800, to: streams.PlainPort, connMax: 9400}
)

// size is the number of long connections.
func (c scenario) size() (n int) {
	for _, spec := range c.load {
		n += spec.Count
	}
	return n
}

// rounds is how many a contender gets when so many were asked for. A peer loses every connection
// in every round, which a few show.
func (c scenario) rounds(asked int, pen bool) int {
	oneIn := max(c.oneIn, 1)
	if !pen {
		oneIn = 10
	}
	return (asked + oneIn - 1) / oneIn
}

func moveScenarios() []scenario {
	plain, secure, web := plainService.addr(), tlsService.addr(), webService.addr()
	base := scenario{
		services: []service{plainService, tlsService, webService}, arrivals: 500,
		load: []streams.Spec{
			{Kind: streams.Download, Count: 10, Addr: plain},
			{Kind: streams.Upload, Count: 10, Addr: plain},
			{Kind: streams.Exchange, Count: 40, Addr: plain},
			{Kind: streams.Idle, Count: 540, Addr: plain},
			{Kind: streams.Download, Count: 5, Addr: secure, TLS: true},
			{Kind: streams.Exchange, Count: 15, Addr: secure, TLS: true},
			{Kind: streams.Idle, Count: 180, Addr: secure, TLS: true},
			{Kind: streams.Exchange, Count: 20, Addr: web, WebSocket: true},
			{Kind: streams.Idle, Count: 180, Addr: web, WebSocket: true},
		},
	}
	none, one, three, stop, many := base, base, base, base, base

	none.name, none.what = "no move", "nothing: the stalls of the load alone"
	none.oneIn, none.penOnly, none.do = 4, true, moves(0)

	one.name, one.what = "move", "`cluster transfer`; SIGTERM to keepalived, while haproxy goes on"
	one.do = moves(1)

	three.name, three.what = "three moves", "`cluster transfer` three times, 300 ms apart"
	three.oneIn, three.penOnly, three.do = 4, true, moves(3)

	stop.name, stop.what = "stop", "SIGTERM, with `drain_timeout 30`"
	stop.oneIn, stop.penOnly = 4, true
	stop.do = func(_ context.Context, s *stage, n *lab.Node) error { return s.programs.retire(n) }
	stop.undo = awaitExit

	many.name, many.what = "move, 9,000", "a move with 9,000 plain connections, 50 of them busy"
	many.oneIn, many.penOnly, many.do = 4, true, moves(1)
	many.services, many.load = []service{crowdService}, crowdLoad()

	upgrade := scenario{
		name: "upgrade", what: "`upgrade` on all three nodes at once; on one node after the other, a seamless reload of haproxy and a restart of keepalived",
		oneIn: 10, services: []service{httpsService}, requests: 16,
		do: func(ctx context.Context, s *stage, _ *lab.Node) error { return s.programs.upgrade(ctx) },
	}
	return []scenario{none, one, three, stop, many, upgrade}
}

func crowdLoad() []streams.Spec {
	return []streams.Spec{
		{Kind: streams.Exchange, Count: 50, Addr: crowdService.addr()},
		{Kind: streams.Idle, Count: 8950, Addr: crowdService.addr()},
	}
}

// moves moves the address so often in a row.
func moves(times int) func(context.Context, *stage, *lab.Node) error {
	return func(ctx context.Context, s *stage, holder *lab.Node) error {
		for range times {
			old := holder
			if err := s.programs.transfer(ctx, old); err != nil {
				return err
			}
			if !wait.Sleep(ctx, 300*time.Millisecond) {
				return ctx.Err()
			}
			var err error
			if holder, err = ready(ctx, s.lab, s.programs); err != nil {
				return err
			}
			if holder == old {
				return fmt.Errorf("the address has not left %s", old.Name)
			}
		}
		return nil
	}
}

// awaitExit waits for a node that drains after SIGTERM, and has no connection left.
func awaitExit(s *stage, n *lab.Node) error {
	if _, ended := s.programs.proxy(n).Wait(20 * time.Second); !ended {
		return fmt.Errorf("%s does not exit after its last connection", n.Name)
	}
	return nil
}

func surviveScenarios() (all []scenario) {
	plain, opaque := plainService.addr(), opaqueService.addr()
	load := []streams.Spec{
		{Kind: streams.Download, Count: 10, Addr: plain},
		{Kind: streams.Upload, Count: 10, Addr: plain},
		{Kind: streams.Exchange, Count: 60, Addr: plain},
		{Kind: streams.Idle, Count: 820, Addr: plain},
		{Kind: streams.Exchange, Count: 20, Addr: opaque, TLS: true},
		{Kind: streams.Idle, Count: 80, Addr: opaque, TLS: true},
	}
	for _, network := range []scenario{
		{},
		{name: ", loss", what: "the links of clients and servers lose 0.5 % of the frames, each way", loss: 5},
		{name: ", delay", what: "the clients are 10 ms away, each way", delay: 10 * time.Millisecond},
		{name: ", pair", what: "two nodes", nodes: 2, oneIn: 4},
	} {
		for _, f := range faults() {
			if !slices.Contains(plainFaults, f.Name) {
				continue
			}
			c := network
			c.name, c.survive = f.Name+network.name, true
			if c.what == "" {
				c.what = f.What
			}
			c.services, c.load = []service{plainService, opaqueService}, load
			c.do = func(_ context.Context, s *stage, n *lab.Node) error { return f.do(s.programs, n) }
			c.undo = func(_ *stage, n *lab.Node) error { return f.undo(n) }
			all = append(all, c)
		}
	}
	return all
}
