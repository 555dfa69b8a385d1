//go:build linux

package main

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"pen/internal/base/wait"
	"pen/test/lib/lab"
	"pen/test/lib/streams"
)

// scenario is one case of -connections: something that befalls a holder with open connections.
type scenario struct {
	name    string
	survive bool // its services have that keyword

	loss     int           // frames in a thousand
	delay    time.Duration // each way
	services []service
	load     []streams.Spec
	arrivals int // new connections a second, beside load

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
	opaqueService = service{name: "opaque", port: 804, to: streams.TLSPort, connMax: 1000}
)

// size is the number of long connections.
func (c scenario) size() (n int) {
	for _, spec := range c.load {
		n += spec.Count
	}
	return n
}

func scenarios() []scenario { return append([]scenario{moveScenario()}, surviveScenarios()...) }

func moveScenario() scenario {
	plain, secure, web := plainService.addr(), tlsService.addr(), webService.addr()
	return scenario{
		name: "move", do: move,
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
}

func move(ctx context.Context, s *stage, old *lab.Node) error {
	if err := s.programs.transfer(ctx, old); err != nil {
		return err
	}
	if !wait.Sleep(ctx, 300*time.Millisecond) {
		return ctx.Err()
	}
	holder, err := ready(ctx, s.lab, s.programs)
	if err == nil && holder == old {
		return fmt.Errorf("the address has not left %s", old.Name)
	}
	return err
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
		{name: ", loss", loss: 5},
		{name: ", delay", delay: 10 * time.Millisecond},
	} {
		for _, f := range faults() {
			if f.Name != "killed" && f.Name != "power lost" {
				continue
			}
			c := network
			c.name, c.survive = f.Name+network.name, true
			c.services, c.load = []service{plainService, opaqueService}, load
			c.do = func(_ context.Context, s *stage, n *lab.Node) error { return f.do(s.programs, n) }
			c.undo = func(_ *stage, n *lab.Node) error { return f.undo(n) }
			all = append(all, c)
		}
	}
	return all
}
