package commands

import (
	"strings"
	"testing"

	"pen/cluster"
)

func TestWhatAPairNeedsFromTheOperator(t *testing.T) {
	type member = cluster.MemberStatus
	for _, c := range []struct {
		name   string
		listed int
		quorum bool
		self   member
		want   string // in the only warning; empty: there is none
	}{
		{"all is well", 2, true, member{Capacity: 1}, ""},
		{"the survivor holds", 2, false, member{Holding: true}, ""},
		{"it lacks evidence", 2, false, member{Capacity: 1}, "`cluster takeover`"},
		{"it is drained", 2, false, member{Capacity: 1, Drained: true}, "`cluster undrain lb1`"},
		{"it has no carrier", 2, false, member{Why: "no carrier"}, "no carrier"},
		{"a third is only listed", 3, true, member{FallbackEnabled: true}, "until one of them restarts"},
		{"and fallback has ended", 3, true, member{}, "no node holds the address until"},
	} {
		c.self.Name, c.self.Self, c.self.Alive, c.self.Role = "lb1", true, true, cluster.RoleVoter
		s := &clusterStatus{Address: &vipStatus{}, KnowsSettings: true}
		s.NodeStatus = cluster.NodeStatus{Voters: 2, Listed: c.listed, Quorum: c.quorum, Members: []member{c.self}}
		got := s.pairWarnings()
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.Contains(got[0].line, c.want) || !strings.Contains(got[0].Text+got[0].Why+got[0].Fix, c.want)) {
			t.Errorf("%s: got %+v, want %q", c.name, got, c.want)
		}
	}
}

func TestDrainedSurvivorWithoutSettingsIsAdvisedToTakeOver(t *testing.T) {
	s := &clusterStatus{Address: &vipStatus{}}
	s.NodeStatus = cluster.NodeStatus{Voters: 2, Members: []cluster.MemberStatus{{Self: true, Alive: true, Drained: true, Role: cluster.RoleVoter}}}
	if got := s.idleSurvivor().Fix; !strings.Contains(got, "`cluster takeover`") {
		t.Errorf("got %q, want the takeover: undrain is refused without the settings", got)
	}
}

// `cluster takeover` is refused while the other node is heard, even if only its UDP packets arrive.
func TestTakeoverIsAdvisedOnlyBesideASilentNode(t *testing.T) {
	for _, heard := range []bool{false, true} {
		s := &clusterStatus{Address: &vipStatus{}, hearsPeer: heard}
		s.NodeStatus = cluster.NodeStatus{Voters: 2, LiveVoters: 1, Members: []cluster.MemberStatus{{Self: true, Alive: true}}}
		got := s.idleSurvivor().line
		if strings.Contains(got, "takeover") == heard || strings.Contains(got, "let TCP pass") != heard {
			t.Errorf("the other node is heard: %t; got %q", heard, got)
		}
	}
}
