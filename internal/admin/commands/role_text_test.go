package commands

import (
	"errors"
	"testing"

	"pen/cluster"
	"pen/internal/node/holder"
)

func TestStatusLineFollowsTheRole(t *testing.T) {
	in := func(s holder.State) holder.Role { return holder.Role{State: s, Term: 7} }
	for _, c := range []struct {
		name     string
		self     holder.Readiness
		fallback bool
		want     string
	}{
		{"joining", holder.Readiness{Role: in(holder.Joining)}, false, "waiting for the cluster's settings"},
		{"standby", holder.Readiness{Role: in(holder.Standby)}, false, "stands by; nobody is known to hold the address"},
		{"holder", holder.Readiness{Role: in(holder.Holding)}, false, "holds the address, term 7"},
		{"holder by fallback", holder.Readiness{Role: in(holder.Holding)}, true, "holds the address without a quorum"},
		{"disk", holder.Readiness{Role: in(holder.Fault), Disk: errors.New("disk full")}, false, "fault: disk full"},
		{"impaired", holder.Readiness{Role: in(holder.Fault), Impaired: cluster.Impairment{Cause: cluster.Impaired, Text: "reaches no server"}}, false, "fault: reaches no server"},
	} {
		c.self.Role.Fallback = c.fallback
		s := &clusterStatus{Voters: 2, Quorum: !c.fallback}
		if got := s.statusLine(SelfStatus{Readiness: c.self, VIP: true}); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
