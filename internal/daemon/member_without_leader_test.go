package daemon

import (
	"testing"

	"pen/cluster"
)

func TestWhenAStartingNodeUsesTheSettingsOnItsDisk(t *testing.T) {
	self, other := cluster.ID{1}, cluster.ID{2}
	for _, c := range []struct {
		name                string
		leader              string
		stuck, needsNoLease bool
		want                bool
	}{
		{"there is no leader", "", false, true, true},
		{"it leads, and commits nothing", self.String(), false, true, true},
		{"its disk is stuck", other.String(), true, true, true},
		{"another node leads", other.String(), false, true, false},
		{"it leads, and serves only with a lease", self.String(), false, false, false},
	} {
		s := cluster.NodeStatus{
			Self: self, Leader: c.leader, Voters: 3, LiveVoters: 3,
			Members: []cluster.MemberStatus{{ID: self, DiskStuck: c.stuck}},
		}
		if got := needsDiskState(s, c.needsNoLease); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
