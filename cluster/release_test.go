package cluster

import (
	"context"
	"net"
	"net/netip"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/transport"
	"pen/internal/base/wait"
	"pen/state"
	"pen/test/lib/racedetector"
)

// addAcknowledger connects p to a peer that acknowledges one message after a delay. With a negative
// delay, the peer closes the connection instead.
func addAcknowledger(p *peerConns, id string, delay time.Duration) {
	ours, theirs := net.Pipe()
	k := &peerConn{conn: ours, writing: wait.NewMutex(), waiting: map[uint64]chan reply{}}
	p.conns[id] = k
	go func() {
		p.readReplies(k)
		k.close()
	}()
	go func() {
		defer theirs.Close()
		m, _, err := receiveMessage(theirs, 0)
		if err == nil && delay >= 0 {
			time.Sleep(delay)
			sendMessage(theirs, message{ID: m.ID, Reply: &reply{Yes: true}}, nil)
		}
	}()
}

// An election that begins earlier is held back by the voters. One that begins later leaves the address
// unserved for longer.
func TestAnElectionBeginsWhenTheSuccessorAndAMajorityKnowOfTheRelease(t *testing.T) {
	const fails, never = -1, time.Second
	type delays = map[string]time.Duration
	withPair(t, func(t *testing.T, c *testCluster, leader, _ int) {
		for _, tt := range []struct {
			name                string
			peers               delays
			wantEnough, wantAll time.Duration
		}{
			{"no peer", nil, 0, 0},
			{"the successor is first", delays{"successor": ms, "b": 2 * ms}, ms, 2 * ms},
			{"the successor is last", delays{"successor": 3 * ms, "b": ms, "c": 2 * ms}, 3 * ms, 3 * ms},
			{"five nodes", delays{"successor": ms, "b": 2 * ms, "c": 3 * ms, "d": fails}, 2 * ms, 3 * ms},
			{"the successor is not connected", delays{"b": ms, "c": 2 * ms}, ms, 2 * ms},
			{"the successor fails", delays{"successor": fails, "b": ms}, never, ms},
		} {
			p := newPeerConns(c.nodes[leader].core.Load().elector, nil, quiet())
			for id, delay := range tt.peers {
				addAcknowledger(p, id, delay)
			}
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), never)
			enough := p.broadcastRelease(election.Release{Term: 1, Successor: "successor"})
			all := make(chan time.Duration, 1)
			go func() {
				p.awaitReleases(ctx)
				all <- time.Since(began)
			}()
			select {
			case <-enough:
			case <-ctx.Done():
			}
			if got := time.Since(began); got != tt.wantEnough {
				t.Errorf("%s: enough nodes know after %v, want %v", tt.name, got, tt.wantEnough)
			}
			if got := <-all; got != tt.wantAll {
				t.Errorf("%s: the node may exit after %v, want %v", tt.name, got, tt.wantAll)
			}
			cancel()
		}
	})
}

// slowPeerStreams delays each write on the peer connections that a node dials.
type slowPeerStreams struct {
	transport.Streams
	delay *atomic.Int64
}

type slowConn struct {
	net.Conn
	delay *atomic.Int64
}

func (s slowPeerStreams) Dial(ctx context.Context, to netip.AddrPort, p transport.Purpose) (transport.Stream, error) {
	stream, err := s.Streams.Dial(ctx, to, p)
	if err == nil && p == transport.PurposePeer {
		stream.Conn = slowConn{stream.Conn, s.delay}
	}
	return stream, err
}

func (c slowConn) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(c.delay.Load()))
	return c.Conn.Write(b)
}

func TestAHolderDeliversItsReleaseAndItsClientsBeforeItExits(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.hb = time.Second
		delays := make([]atomic.Int64, 3)
		c.between = func(i int, s transport.Streams) transport.Streams { return slowPeerStreams{s, &delays[i]} }
		old, _, _ := c.formThree()
		time.Sleep(c.hb)
		holder := c.holder()
		old.unreplicated.own = func() state.Command { return visitOf(1) }
		delays[holder].Store(int64(10 * ms))
		began := time.Now()
		old.AnnounceRelease(old.Lease().Term)
		if got := old.Lease(); got.Valid {
			t.Errorf("after its release it has %+v, want no lease", got)
		}
		old.stop()
		next := c.nodes[c.holder()]
		if got, want := time.Since(began), c.hb/4; got > want {
			t.Errorf("the next lease begins after %v, want at most %v", got, want)
		}
		if got, want := next.ConsumeUnreplicated(), visitOf(1); !reflect.DeepEqual(got, want) {
			t.Errorf("the next holder has the clients %v, want %v", got, want)
		}
	})
}
