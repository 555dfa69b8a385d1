package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster/internal/transport"
	"pen/test/lib/racedetector"
)

func TestTheGuardsReleaseSparesTheWaitForTheLease(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.hb = time.Second
		old, second, third := c.formThree()
		time.Sleep(c.hb)
		for _, r := range old.ReleaseConns() {
			_, err := r.Conn.Write(old.ReleaseMessage(old.Lease().Term))
			must(t, err)
		}
		old.stop()
		await(t, "the next lease", c.hb/4, func() bool { return second.Lease().Valid || third.Lease().Valid })
	})
}

// The connection has no TLS, and a release lets the other node take the address without a probe.
func TestADamagedReleaseIsIgnored(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		holder := c.nodes[leader]
		lastOfTerm := len(releaseMagic) + 16 + 16 + 7
		for _, at := range []int{0, lastOfTerm, releaseSize - 1} {
			message := holder.ReleaseMessage(holder.Lease().Term)
			message[at]++
			await(t, "a connection for the guard", time.Second, func() bool { return len(holder.ReleaseConns()) == 1 })
			_, err := holder.ReleaseConns()[0].Conn.Write(message)
			must(t, err)
			time.Sleep(ms)
			if got := c.nodes[follower].Fallback.PeerEvidence(); got.AddressFree {
				t.Errorf("with byte %d changed: got %+v, want the address not to be free", at, got)
			}
		}
	})
}

func TestTheGuardGetsAReplacementForABrokenConnection(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, _ int) {
		n := c.nodes[leader]
		changed := n.Changed()
		n.ReleaseConns()[0].Conn.Close()
		for _, want := range []int{0, 1} {
			select {
			case <-changed:
			case <-time.After(2 * c.hb):
				t.Fatalf("no change is signalled, want one to %d connections", want)
			}
			synctest.Wait()
			changed = n.Changed()
			if got := len(n.ReleaseConns()); got != want {
				t.Errorf("got %d connections, want %d", got, want)
			}
		}
	})
}

// unreadReleases leaves the release streams of other nodes in the queue, and so in TLS.
type unreadReleases struct{ transport.Streams }

func (u unreadReleases) Accept(p transport.Purpose) <-chan transport.Stream {
	if p == transport.PurposeRelease {
		return nil
	}
	return u.Streams.Accept(p)
}

func TestAnExitCountsBeforeThePeerHasAcceptedTheLifeline(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		c.between = func(_ int, s transport.Streams) transport.Streams { return unreadReleases{s} }
		c.form()
		survivor := c.nodes[0]
		await(t, "the lifeline", time.Second, func() bool { return len(survivor.ReleaseConns()) == 1 })
		c.kill(1)
		time.Sleep(c.hb)
		if got := survivor.Fallback.PeerEvidence(); !got.ProcessEnded {
			t.Errorf("got %+v, want the exit to count", got)
		}
	})
}
