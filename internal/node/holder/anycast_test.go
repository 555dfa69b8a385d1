package holder

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
)

func TestAnycastRoleFollowsTheRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, o, end := runOwner(t, newWorld(), nil, func(c *Config) { c.Anycast = &translated{} })
		fault := func(want string) {
			t.Helper()
			if settle(); o.Role().Reason != want {
				t.Errorf("got the reason %q, want %q", o.Role().Reason, want)
			}
		}
		s.locked(func() { s.unmet[0] = errors.New("check down") })
		fault("check down")
		s.locked(func() { s.unmet[0] = nil })
		fault("")
		o.Impairment(SourceDoctor)("no route")
		fault("no route")
		o.Resign(t.Context())
		if err := end(); err != nil {
			t.Error(err)
		}
		if want := []string{"holder", "fault", "holder", "fault", "standby"}; !slices.Equal(s.roles, want) {
			t.Errorf("got %q, want %q", s.roles, want)
		}
	})
}

func TestDrainedAnycastNodeWaitsForALiveAnnouncer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			name          string
			other         cluster.MemberStatus
			reports, want bool
		}{
			{"withdrawn", cluster.MemberStatus{}, true, false},
			{"drained too", cluster.MemberStatus{Announcing: true, Drained: true}, true, false},
			{"has just died", cluster.MemberStatus{Announcing: true, Heard: time.Now()}, false, false},
			{"has lost its servers", cluster.MemberStatus{Announcing: true, FailedServices: 1}, true, false},
			{"announces", cluster.MemberStatus{Announcing: true}, true, true},
		} {
			c.other.ID = cluster.ID{1}
			a, got := anycast{announcer: inert{}}, false
			for range 2 {
				if time.Sleep(reportEvery); c.reports {
					c.other.Heard = time.Now()
				}
				got = a.isRelieved(cluster.NodeStatus{Members: []cluster.MemberStatus{c.other}})
			}
			if got != c.want {
				t.Errorf("%s: relieved %v, want %v", c.name, got, c.want)
			}
		}
	})
}
