//go:build linux

package lab

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"
)

func TestSendersAndPeers(t *testing.T) {
	l := newLab(t, 2)
	must(t, l.Dual())
	s, err := l.Senders()
	must(t, err)
	defer s.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for i, a := range []netip.Addr{VIP, VIP6} {
		n, to := l.Nodes[i], netip.AddrPortFrom(a, 7)
		run(t, n, "ip addr add "+a.String()+" dev eth0 nodad")
		ln, err := n.Listen(":7")
		must(t, err)
		defer ln.Close()
		c, err := l.Dial(ctx, "tcp", to.String())
		must(t, err)
		defer c.Close()
		client := netip.MustParseAddrPort(c.LocalAddr().String())

		packets, err := s.Take(time.Now())
		must(t, err)
		if len(packets) == 0 || slices.ContainsFunc(packets, func(p Packet) bool { return p.Node != n.Name || p.From.Addr() != a }) {
			t.Errorf("got packets %+v, want some, all of %s from %v", packets, n.Name, a)
		}
		if a.Is4() && !slices.ContainsFunc(packets, func(p Packet) bool { return p.From == to && p.To == client }) {
			t.Errorf("got packets %+v, want one from %v to %v", packets, to, client)
		}
		peers, err := n.Peers(ctx)
		must(t, err)
		if !slices.Equal(peers, []netip.AddrPort{client}) {
			t.Errorf("got peers %v on %s, want %v", peers, n.Name, client)
		}
	}
}
