//go:build linux

package cluster

import (
	"testing"
	"time"

	"pen/test/lib/rig"
)

func TestSurvivorRestartsQuicklyWithItsClients(t *testing.T) {
	if !long {
		t.Skip("takes 35 s: only with PEN_E2E=long")
	}
	const clients = 12
	s := pair(t, "timing vm")
	survivor := s.holder(t)
	must(t, s.others(survivor)[0].PowerOff())
	s.awaitStatus(t, survivor, rig.Patience, "HOLDER(fallback)")
	var before []string
	for i := range clients {
		before = append(before, s.visit(t, i))
	}
	time.Sleep(20 * time.Second) // as long as the process must have run
	for range 2 {
		from := time.Now()
		s.stopNode(survivor)
		must(t, s.Start(survivor))
		s.awaitStatus(t, survivor, rig.Patience, "HOLDER(fallback)")
		t.Logf("holds again after %v", time.Since(from).Round(time.Millisecond))
		for i := clients - 1; i >= 0; i-- { // in this order, forgotten clients get other servers
			if got := s.visit(t, i); got != before[i] {
				t.Errorf("client %d: got %s, want %s of %v", i, got, before[i], before)
			}
		}
	}
}

func TestASurvivorsSavedClientsReachTheOtherNode(t *testing.T) {
	s := pair(t, "timing vm")
	other := s.holder(t)
	survivor := s.others(other)[0]
	s.awaitStatus(t, survivor, rig.Patience, "clients 1,") // the one that has looked for the holder
	must(t, other.PowerOff())
	s.awaitStatus(t, survivor, rig.Patience, "HOLDER(fallback)")
	for i := range 4 {
		s.visit(t, i)
	}
	s.stopNode(survivor)
	must(t, other.PowerOn())
	must(t, s.Start(other))
	s.awaitStatus(t, other, rig.Patience, "`cluster takeover` gives it to this node")
	s.slow(t, other, "cluster", "takeover")
	must(t, s.Start(survivor))
	s.awaitStatus(t, other, rig.Patience, "HOLDER(quorum)", "clients 5,")
}
