//go:build linux

package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/streams"
)

// pauseSwitch lets nothing pass until the holder is suspended, and fails unless it holds again then.
func (s *suite) pauseSwitch(holder *lab.Node) {
	s.t.Helper()
	must(s.t, s.Partition(lab.Side{Nodes: s.Nodes}, lab.Side{Nodes: s.Nodes, Clients: true}))
	s.awaitLog(holder, "connections are kept until")
	time.Sleep(time.Second) // so that raft's leader steps down too
	must(s.t, s.Heal())
	s.awaitStatus(s.t, holder, 3*rig.Patience, "HOLDER(quorum)")
	if got := s.holder(s.t); got != holder {
		s.t.Fatalf("%s holds the addresses after the pause, want %s", got.Name, holder.Name)
	}
}

func TestPauseOfTheSwitchSparesTheHolderAndADrain(t *testing.T) {
	rig.Slow(t)
	s := streaming(t, 3)
	a := s.holder(t)
	b := s.others(a)[0]
	onA, count := s.openStreams(lab.VIP, lab.VIP6)
	s.moveTo(b)
	s.awaitDrain(a, count)
	onB, _ := s.openStreams(lab.VIP, lab.VIP6)
	s.pauseSwitch(b)
	s.intact("after the pause", onB, onA)
}

func TestPromotedConnectionsStayProtectedAfterAPause(t *testing.T) {
	rig.Slow(t)
	s := beginSurvival(t, 2, "gateway 10.0.0.100")
	set, n := s.openStreams(lab.VIP)
	s.awaitRecords(t, n, s.Nodes...)
	s.pauseSwitch(s.holder(t))
	s.intact("after the pause", set)
	s.outlive(t, byKill, n, func() error { return s.check(set).Err() })
}

func TestLongerLogHandsBackToTheSurvivor(t *testing.T) {
	rig.Slow(t)
	s := streaming(t, 2, "gateway 10.0.0.100")
	old := s.holder(t)
	survivor := s.others(old)[0]
	must(t, old.LinkDown())
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	s.Ask(ctx, old, "ban", "192.0.2.1") // it gets only into that node's log
	s.awaitStatus(t, survivor, rig.Patience, "HOLDER(fallback)")
	set, _ := s.openStreams(lab.VIP, lab.VIP6)
	time.Sleep(2 * time.Second) // until the connection with that entry has timed out
	must(t, old.LinkUp())
	s.awaitStatus(t, survivor, 3*rig.Patience, "HOLDER(quorum)")
	s.intact("after the return", set)
	// It drains instead if one of the lab's own clients was connected at the cut.
	poll.Expect(t, rig.Patience, func() bool {
		log := s.Pen(old).Log()
		return strings.Contains(log, "the kept connections are reset") || strings.Contains(log, "draining connections=")
	}, func() string { return fmt.Sprintf("%s has neither reset nor drained its kept connections", old.Name) })
	t.Logf("the survivor had to give way: %t", strings.Contains(s.Pen(survivor).Log(), "knows more"))
}

// The successor resets the clients that send meanwhile. Those must not keep the drain going.
func TestReturningHolderDrainsWhatNobodyHasReset(t *testing.T) {
	t.Parallel()
	byCut := departure{"cut off", func(t *testing.T, s *suite, n *lab.Node) func() {
		must(t, s.Partition(one(n), lab.Side{Nodes: s.others(n), Clients: true}))
		return func() { must(t, s.Heal()) }
	}}
	for nodes, d := range map[int]departure{2: byCut, 3: byFreeze} {
		t.Run(d.name, func(t *testing.T) {
			rig.Slow(t)
			s := streaming(t, nodes, "gateway 10.0.0.100")
			idle := func(to netip.Addr) streams.Spec {
				return streams.Spec{Kind: streams.Idle, Count: 2, Addr: netip.AddrPortFrom(to, drainPort).String()}
			}
			old, quiet, sending := s.holder(t), s.open(idle(lab.VIP), idle(lab.VIP6)), s.open(idle(lab.VIP))
			mend := d.do(t, s, old)
			if s.holder(t) == old {
				t.Fatalf("%s still serves", old.Name)
			}
			if r := s.check(sending); r.Count(streams.Reset) != 2 {
				t.Fatalf("got %v, want two resets", r.Err())
			}
			mend()
			s.awaitDrain(old, 4)
			s.intact("after the return", quiet)
			quiet.Close()
			s.awaitLog(old, "the drain has ended with its last connection")
		})
	}
}
