package cluster

import (
	"slices"
	"testing"
	"time"

	"pen/cluster/internal/succession"
	"pen/cluster/internal/transport"
	"pen/test/lib/racedetector"
)

func TestALastHolderThatCannotConnectIsAwaitedOnlyBriefly(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c, firewalls := newTestCluster(t, 3), make([]firewall, 3)
		c.between = func(i int, s transport.Streams) transport.Streams { return behindFirewall{s, &firewalls[i]} }
		last, _, _ := c.formThree()
		last.Self.SetHolderStatus(HolderStatus{Holding: true})
		time.Sleep(time.Second)
		firewalls[c.holder()].set(true, transport.PurposeRaft, transport.PurposePeer)
		await(t, "the end of the lease", time.Second, func() bool { return !last.Lease().Valid })
		next := c.nodes[c.holder()].Transfers
		awaits := func() bool {
			return slices.ContainsFunc(next.situation(next.core.Load()).Others, func(n succession.Node) bool { return n.Awaited })
		}
		await(t, "the wait for the last holder", retransmitTime, awaits)
		await(t, "its end", retransmitTime, func() bool { return !awaits() })
	})
}
