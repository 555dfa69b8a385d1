package doctor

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
		want   string // in the only finding; empty: there is none
	}{
		{"all is well", 2, true, member{Capacity: 1}, ""},
		{"the survivor holds", 2, false, member{Holding: true}, ""},
		{"it lacks evidence", 2, false, member{Capacity: 1}, "penctl cluster takeover"},
		{"it is drained", 2, false, member{Capacity: 1, Drained: true}, "penctl cluster undrain lb1"},
		{"it has no carrier", 2, false, member{Why: "no carrier"}, "no carrier"},
		{"a third is only listed", 3, true, member{FallbackEnabled: true}, "until one of them restarts"},
		{"and fallback has ended", 3, true, member{}, "have no fallback"},
	} {
		c.self.Name, c.self.Self, c.self.Alive, c.self.Role = "lb1", true, true, "voter"
		s := cluster.NodeStatus{Voters: 2, Listed: c.listed, Quorum: c.quorum, Members: []member{c.self}}
		found := append(missingVoter(s), idleSurvivor(s)...)
		if c.want == "" && len(found) > 0 || c.want != "" && (len(found) != 1 || !strings.Contains(found[0].What+found[0].Why+found[0].Mend, c.want)) {
			t.Errorf("%s: got %+v, want %q", c.name, found, c.want)
		}
	}
}
