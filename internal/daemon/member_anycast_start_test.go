package daemon

import (
	"testing"
	"time"

	"pen/cluster"
)

func TestAnycastNodeWaitsOnlyForAnOlderBacklog(t *testing.T) {
	opened := time.Now()
	backlog := func(age time.Duration) cluster.MemberStatus {
		return cluster.MemberStatus{Alive: true, Heard: opened.Add(time.Second), Unreplicated: 5, UnreplicatedAge: age}
	}
	for _, c := range []struct {
		name   string
		leader string
		live   int
		other  cluster.MemberStatus
		want   bool
	}{
		{"an older backlog", "n2", 2, backlog(time.Minute), true},
		{"no report yet", "n1", 1, cluster.MemberStatus{}, true},
		{"replicated, but not applied here", "n2", 2, cluster.MemberStatus{Alive: true, Applied: 1}, true},
		{"no backlog", "n2", 2, cluster.MemberStatus{Alive: true}, false},
		{"the current batch of a busy node", "n2", 2, backlog(20 * time.Millisecond), false},
		{"no leader", "", 2, backlog(time.Minute), false},
		{"the backlog of a dead node", "n3", 2, cluster.MemberStatus{Unreplicated: 5, Applied: 1}, false},
	} {
		s := cluster.NodeStatus{Leader: c.leader, Voters: 3, LiveVoters: c.live}
		s.Members = []cluster.MemberStatus{{Self: true, Alive: true}, c.other}
		if got := lacksBacklog(s, opened); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
