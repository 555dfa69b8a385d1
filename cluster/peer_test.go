package cluster

import (
	"testing"
	"time"

	"pen/cluster/internal/ident"
)

func TestBackoffEnds(t *testing.T) {
	peers, now := newPeerTable(nil), time.Now()
	failed, other := ident.New(), ident.New()
	peers.update(failed, func(p *peer) { p.backoffUntil = now.Add(time.Second) })
	peers.forgetReports() // as at a restart of raft
	switch {
	case !peers.inBackoff(failed.String(), now):
		t.Error("no backoff after a failed transfer")
	case peers.inBackoff(other.String(), now), peers.inBackoff("", now):
		t.Error("a backoff for another node")
	case peers.inBackoff(failed.String(), now.Add(time.Second)):
		t.Error("a backoff after its time")
	}
	if peers.clearBackoffs(); peers.inBackoff(failed.String(), now) {
		t.Error("a backoff after a successful transfer")
	}
}
