package cluster

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/transport"
	"pen/cluster/internal/transport/lan"
	"pen/test/lib/racedetector"
)

// A firewall can refuse the connects of the nodes behind it, and break the streams that they have dialled.
type firewall struct {
	mu      sync.Mutex // guards what follows
	rejects bool
	dialled []dialledStream
}

type dialledStream struct {
	transport.Stream
	purpose transport.Purpose
}

type behindFirewall struct {
	transport.Streams
	*firewall
}

func (b behindFirewall) Dial(ctx context.Context, to netip.AddrPort, p transport.Purpose) (transport.Stream, error) {
	b.mu.Lock()
	rejects := b.rejects
	b.mu.Unlock()
	if rejects {
		return transport.Stream{}, syscall.ECONNREFUSED
	}
	s, err := b.Streams.Dial(ctx, to, p)
	if err == nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.dialled = append(b.dialled, dialledStream{s, p})
	}
	return s, err
}

func (f *firewall) set(rejects bool, breaks ...transport.Purpose) {
	f.mu.Lock()
	f.rejects = rejects
	all := f.dialled
	f.mu.Unlock()
	for _, s := range all {
		if slices.Contains(breaks, s.purpose) {
			s.Close()
		}
	}
}

// pairWithFirewall returns a pair that is connected in every way.
func pairWithFirewall(t *testing.T) (*testCluster, *firewall) {
	c, f := newTestCluster(t, 2), new(firewall)
	c.hb = time.Second // so that a restart is over while raft remembers the leader
	c.between = func(_ int, s transport.Streams) transport.Streams { return behindFirewall{s, f} }
	c.form()
	await(t, "the lifelines", 10*time.Second, func() bool { return len(c.nodes[0].ReleaseConns())+len(c.nodes[1].ReleaseConns()) == 2 })
	return c, f
}

func (c *testCluster) cutAll() {
	c.lan.(*lan.Net).Partition(func(_, _ netip.Addr) bool { return true })
}

func TestAFirewallsRefusalsAreNoExit(t *testing.T) {
	for name, start := range map[string]func(*testCluster, *firewall){
		"it resets every connection": func(c *testCluster, f *firewall) {
			f.set(true, transport.PurposeRaft, transport.PurposePeer, transport.PurposeRelease)
			c.cutAll() // its packets too
		},
		"it spares the idle one": func(_ *testCluster, f *firewall) { f.set(true, transport.PurposeRaft, transport.PurposePeer) },
	} {
		t.Run(name, func(t *testing.T) {
			racedetector.BubbleOrSkip(t, func(t *testing.T) {
				c, f := pairWithFirewall(t)
				start(c, f)
				for _, after := range []time.Duration{100 * ms, time.Minute} {
					time.Sleep(after)
					for i, n := range c.nodes {
						e := Evidence{Holds: HoldsIncumbent, Eligible: true, Carrier: true, PeerEvidence: n.Fallback.PeerEvidence()}
						if e.HearsUs = false; !e.Filtered || DecideFallback(e, c.hb).Act != ActRelease {
							t.Errorf("after %v, node %d would hold without its gateway: %+v", after, i, e.PeerEvidence)
						}
					}
				}
				c.lan.(*lan.Net).Partition(nil)
				f.set(false)
				await(t, "a new lifeline", 10*time.Second, func() bool { return len(c.nodes[0].ReleaseConns()) == 1 })
				await(t, "a reunion", 10*time.Second, func() bool { return c.nodes[0].core.Load().peers.connected(c.nodes[1].ID()) })
				c.kill(1)
				await(t, "a real exit to count", time.Second, func() bool { return c.nodes[0].Fallback.PeerEvidence().ProcessEnded })
			})
		})
	}
}

func TestAMachineThatReturnsWithoutPenHasExited(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c, f := pairWithFirewall(t)
		f.set(false, transport.PurposeRelease)
		c.cutAll()
		c.kill(1)
		time.Sleep(2 * election.MaxWatchGap)
		c.lan.(*lan.Net).Partition(nil)
		time.Sleep(time.Second)
		if e := c.nodes[0].Fallback.PeerEvidence(); !e.ProcessEnded || !e.Refuses {
			t.Errorf("the closed port does not count: %+v", e)
		}
	})
}

func TestThePacketsOfANewProcessEndAnExit(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c, f := pairWithFirewall(t)
		c.kill(1)
		time.Sleep(time.Second)
		if e := c.nodes[0].Fallback.PeerEvidence(); !e.ProcessEnded {
			t.Fatalf("the exit does not count: %+v", e)
		}
		f.set(true)
		n := c.start(1)
		time.Sleep(FallbackHoldTime(c.hb))
		n.Fallback.SendAlive()
		time.Sleep(time.Second)
		if e := c.nodes[0].Fallback.PeerEvidence(); e.ProcessEnded {
			t.Errorf("the exit still counts: %+v", e)
		}
	})
}

func TestARestartedLeaderDoesNotEndFallback(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c, _ := pairWithFirewall(t)
		time.Sleep(2 * c.hb) // a node that has just started may not enter fallback
		leader := c.holder()
		survivor := c.nodes[1-leader]
		c.kill(leader)
		await(t, "fallback", time.Second, func() bool { return survivor.Fallback.SetActive(true) })
		c.start(leader)
		await(t, "the new process", time.Second, func() bool { return !survivor.Fallback.PeerEvidence().ProcessEnded })
		if e := survivor.Fallback.PeerEvidence(); e.Leader {
			t.Errorf("the dead process counts as the leader: %+v", e)
		}
	})
}
