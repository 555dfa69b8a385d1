package vip

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
)

// watchOn runs a NetworkWatch for addresses on the host's eth0 until the test ends.
func watchOn(h *host, g Gateway, addrs ...netip.Addr) *NetworkWatch {
	var addresses []Address
	var targets []target
	for _, a := range addrs {
		addresses = append(addresses, Address{Prefix: netip.PrefixFrom(a, a.BitLen()), Link: "eth0"})
		targets = append(targets, target{Addr: a, Link: "eth0"})
	}
	v := &VIP{log: slog.New(slog.DiscardHandler)}
	v.set.Store(newAddressSet(addresses, targets))
	n := v.NewNetworkWatch(g, netip.Addr{})
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		inThread(func() {
			must(h.t, setns(h))
			n.Run(ctx)
		})
	})
	h.t.Cleanup(func() {
		stop()
		running.Wait()
	})
	return n
}

func TestAStandbyWithANewMACStillHearsTheHolder(t *testing.T) {
	l := newLab(t)
	standby, holder := l.host(11), l.host(12)
	must(t, holder.nl.AddrAdd(holder.link("eth0"), &netlink.Addr{IPNet: ipNet(netip.PrefixFrom(vip4, 32))}))
	n := watchOn(standby, Gateway{None: true}, vip4)
	n.SetTasks(ProbeTasks{Probe: 20 * time.Millisecond})
	hearsHolderAfter := func(when time.Time) {
		t.Helper()
		eventually(t, "a reply of the holder", func() bool { return n.Result().Claimed.After(when) })
	}
	hearsHolderAfter(time.Now())
	standby.changeMAC()
	hearsHolderAfter(time.Now().Add(100 * time.Millisecond))
	if got, want := n.Result().ClaimedBy, holder.mac.String(); got != want {
		t.Errorf("claimed by %s, want %s", got, want)
	}
}
