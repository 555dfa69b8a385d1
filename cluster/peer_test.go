package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster/internal/ident"
)

func TestBackoffEnds(t *testing.T) {
	peers, now := newPeerTable(nil), time.Now()
	failed, other := ident.New(), ident.New()
	peers.update(failed, func(p *peer) { p.backoffUntil = now.Add(time.Second) })
	peers.forgetReports() // as at a restart of raft
	switch {
	case !peers.stored(failed.String()).inBackoff(now):
		t.Error("no backoff after a failed transfer")
	case peers.stored(other.String()).inBackoff(now), peers.stored("").inBackoff(now):
		t.Error("a backoff for another node")
	case peers.stored(failed.String()).inBackoff(now.Add(time.Second)):
		t.Error("a backoff after its time")
	}
	if peers.clearBackoffs(); peers.stored(failed.String()).inBackoff(now) {
		t.Error("a backoff after a successful transfer")
	}
}

func TestFullPeerTableEvictsTheLongestUnheard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers, live, replaced := newPeerTable(nil), ident.New(), ident.New()
		conn := &ReleaseConn{Peer: live}
		peers.update(live, func(p *peer) { p.releaseConn = conn })
		peers.update(replaced, func(*peer) {})
		for range 3 * ident.NodesMax {
			time.Sleep(time.Second)
			peers.update(live, func(*peer) {})
			peers.update(ident.New(), func(*peer) {})
		}
		if _, kept := peers.byID[replaced]; kept || len(peers.byID) != ident.NodesMax {
			t.Errorf("got %d records, the oldest among them: %v; want %d without it", len(peers.byID), kept, ident.NodesMax)
		}
		if peers.byID[live].releaseConn != conn {
			t.Error("the record of a node that keeps reporting was lost")
		}
	})
}
