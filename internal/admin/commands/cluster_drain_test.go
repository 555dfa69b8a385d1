package commands

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pen/cluster"
	"pen/internal/config"
)

func TestADrainAndItsObstacleAreShown(t *testing.T) {
	s := three()
	s.Members[0].MoveObstacle = "pen2: it does not answer"
	s.Members[2].Draining, s.Members[2].ConnectionsLeft = true, 37
	s.Members[2].MoveObstacle = "from its time as the holder"
	table := tableOf(t, s)
	for _, want := range []string{"\na planned move would reset connections: pen2: it does not answer\n", "pen3   voter  draining, 37 connections left  10.0.0.13"} {
		if !strings.Contains(table, want) {
			t.Errorf("no %q in:\n%s", want, table)
		}
	}
	c := s.facts(&config.Local{})
	if m := c.Members[2]; !m.Draining || m.ConnectionsLeft != 37 || m.State != "draining, 37 connections left" || c.MoveObstacle != s.Members[0].MoveObstacle {
		t.Errorf("got %+v", c)
	}
}

func TestWhenANodeCanBeSwitchedOff(t *testing.T) {
	const noQuorum = "without it there is no quorum, and no node would hold the addresses"
	pair := func(fallback bool) func(*clusterStatus) {
		return func(s *clusterStatus) { s.Voters, s.Members, s.Members[0].FallbackEnabled = 2, s.Members[:2], fallback }
	}
	for _, c := range []struct {
		name      string
		change    func(*clusterStatus)
		load      nodeLoad
		noAddress bool
		want      string
	}{
		{name: "a standby"},
		{name: "a holder", load: nodeLoad{Holds: true}, want: "it holds the addresses"},
		{name: "draining", load: nodeLoad{Draining: true, Left: 1}, want: "draining, 1 connection left"},
		{name: "no successor yet", change: func(s *clusterStatus) { s.Holder = "" }, want: "no other node is known to hold the addresses"},
		{name: "another is down", change: func(s *clusterStatus) { s.Members[2].Alive = false }, want: noQuorum},
		{name: "another is cut off from the holder", change: func(s *clusterStatus) { s.Members[0].Unheard = []cluster.ID{s.Members[2].ID} }, want: noQuorum},
		{name: "the last that runs", noAddress: true, change: func(s *clusterStatus) { s.Members[0].Alive, s.Members[2].Alive = false, false }, want: "no other node is known to serve"},
		{name: "the last anycast node", noAddress: true, change: func(s *clusterStatus) { s.anycast = true }, want: "no other node is known to announce the addresses"},
		{name: "a relieved anycast node", noAddress: true, change: func(s *clusterStatus) { s.anycast, s.Members[0].Announcing = true, true }},
		{name: "itself is down", change: func(s *clusterStatus) { s.LiveVoters, s.Members[1].Alive = 2, false }},
		{name: "a pair with fallback", change: pair(true)},
		{name: "a pair without", change: pair(false), want: noQuorum},
		{name: "all serve, it is busy", noAddress: true, load: nodeLoad{Left: 3}, want: "3 connections left"},
		{name: "all serve, it is idle", noAddress: true, change: func(s *clusterStatus) { s.Holder = "" }},
	} {
		s := three()
		s.dropStaleHolders()
		if c.change != nil {
			c.change(s)
		}
		if got := s.stillNeeded(&s.Members[1], c.load, !c.noAddress); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestRepliesOfDrainingNodesAreMerged(t *testing.T) {
	var d otherReplies
	d.add("pen1", "connection 4 service web server 0 state open quiet 1\nand 7 more\nfigures of pen1, which is draining; pen2 holds the address\n")
	d.add("pen3", "10.0.0.7 service 80 known yes conn 1\nconnection 0 service 80 server 1 state open quiet 2\n")
	d.add("pen1", "closed 2\n")
	d.add("pen3", "closed 3\n")
	if d.more != 7 || d.closed != 5 || len(d.connections) != 2 {
		t.Errorf("got %+v", d)
	}
	if diff := cmp.Diff([]string{"connection 0 service 80 server 1 state open quiet 2 node pen3\n"}, d.of("80")); diff != "" {
		t.Error(diff)
	}
}

func TestMoveOutcome(t *testing.T) {
	before := moveLoads{from: nodeLoad{Kept: 100, Reset: 5, Surviving: 20}, to: nodeLoad{Left: 7, Reset: 1}}
	for _, c := range []struct {
		after       moveLoads
		kept, reset int
	}{
		{moveLoads{nodeLoad{Kept: 130, Reset: 5}, nodeLoad{Reset: 1}}, 57, 0},
		{moveLoads{nodeLoad{Kept: 100, Reset: 35}, nodeLoad{Reset: 8}}, 20, 37},
	} {
		if kept, reset := moveOutcome(before, c.after); kept != c.kept || reset != c.reset {
			t.Errorf("%+v: got %d kept and %d reset, want %d and %d", c.after, kept, reset, c.kept, c.reset)
		}
	}
}
