//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/streams"
)

const survivePort = 5432

// surviveAddress is the line of pen.conf that survive needs: the servers must see an address that moves.
const surviveAddress = "vip 10.0.1.10/24\n"

// surviveService is the part of site.conf with a second service, whose connections outlive their node.
func surviveService(l *lab.Lab) string {
	return fmt.Sprintf("\nservice database\nlisten %d\nsurvive\nhealth tcp\nserver db1 %s:%d\n",
		survivePort, l.Servers[0].Addr, streams.PlainPort)
}

// prepareSurvive adds the qdisc that the manual advises for survive.
func (d demo) prepareSurvive() {
	for _, n := range d.Nodes {
		_ = n.AddClsact() // if this fails, pen tries it, and connect reports the outcome
	}
}

// survivor is a long connection through the holder.
type survivor struct {
	*streams.Set
	holder   *lab.Node
	promoted bool
}

// connect opens a long connection, and gives the holder some seconds to promote it.
func (d demo) connect(ctx context.Context, holder *lab.Node) (*survivor, error) {
	opening, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	to := netip.AddrPortFrom(lab.VIP, survivePort)
	var from netip.AddrPort
	set, err := streams.Open(opening, func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := d.Dial(ctx, network, address)
		if err == nil {
			from = netip.MustParseAddrPort(c.LocalAddr().String())
		}
		return c, err
	}, streams.Spec{Kind: streams.Exchange, Count: 1, Addr: to.String()})
	if err != nil {
		return nil, err
	}
	d.say("\nA client opens one connection to %s, and exchanges a message every 20 ms.", to)
	s := &survivor{Set: set, holder: holder}
	for end := time.Now().Add(5 * time.Second); !s.promoted && time.Now().Before(end); {
		peers, err := holder.Peers(ctx)
		if err := errors.Join(err, sleep(ctx, 100*time.Millisecond)); err != nil {
			s.Close()
			return nil, err
		}
		s.promoted = !slices.Contains(peers, from)
	}
	if s.promoted {
		d.say("%s has handed it to the kernel, and has told the other nodes about it.", holder.Name)
	} else {
		d.say("%s cannot hand it to the kernel on this machine; `penctl cluster` says why.", holder.Name)
	}
	return s, nil
}

// report says what has become of the connection since its node was killed.
func (d demo) report(ctx context.Context, s *survivor) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	r := s.Check(ctx)
	switch {
	case r.Err() == nil:
		d.say("The long connection has outlived %s. It paused for %d ms, and every byte was right.", s.holder.Name, r.Stall(1).Milliseconds())
	case s.promoted:
		return r.Err()
	default:
		d.say("The long connection has ended with %s.", s.holder.Name)
	}
	return nil
}
