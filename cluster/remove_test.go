package cluster

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"pen/cluster/internal/transport"
	"pen/test/lib/racedetector"
)

// openStreams knows the streams on which a node has replicated its log, and that it has not closed.
type openStreams struct {
	transport.Streams
	peers sync.Map // of each *openStream, the address; nil once it is closed
}

type openStream struct {
	net.Conn
	among *openStreams
	to    netip.AddrPort
}

func (o *openStreams) Dial(ctx context.Context, to netip.AddrPort, p transport.Purpose) (transport.Stream, error) {
	s, err := o.Streams.Dial(ctx, to, p)
	if err == nil {
		s.Conn = &openStream{s.Conn, o, to}
	}
	return s, err
}

func (s *openStream) Write(b []byte) (int, error) {
	if _, index, _ := bytes.Cut(b, []byte("PrevLogEntry")); len(index) > 0 && index[0] != 0 { // 0 in a heartbeat
		s.among.peers.LoadOrStore(s, s.to)
	}
	return s.Conn.Write(b)
}

func (s *openStream) Close() error {
	s.among.peers.Store(s, nil)
	return s.Conn.Close()
}

func (o *openStreams) count(to netip.AddrPort) (n int) {
	for _, peer := range o.peers.Range {
		if peer == to {
			n++
		}
	}
	return n
}

// Those for heartbeats stay: raft can close them only with the ones on which the lease depends.
func TestTheLeaderClosesItsConnectionsToAFormerMember(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c, streams := newTestCluster(t, 3), make([]openStreams, 3)
		c.between = func(i int, s transport.Streams) transport.Streams {
			streams[i].Streams = s
			return &streams[i]
		}
		l := c.form()
		former := (l + 1) % 3
		c.propose(l, 0)
		time.Sleep(time.Second)
		if streams[l].count(c.peers[former].Addr) == 0 {
			t.Fatal("no connection has replicated the log")
		}
		must(t, c.nodes[l].Remove(t.Context(), "ann", c.peers[former].Addr.String(), false))
		await(t, "the end of the connections", 10*time.Second, func() bool { return streams[l].count(c.peers[former].Addr) == 0 })
	})
}
