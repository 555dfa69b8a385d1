package holder

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/vip"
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

// routeKernel is the world's Announcer, with a router that takes a while to follow.
type routeKernel struct{ kernel }

func (routeKernel) Delays() Delays { return routed{}.Delays() }

func asAnycast(w *world) func(*Config) {
	return func(c *Config) {
		c.Addresses = nil
		c.Anycast = routeKernel{kernel{w}}
	}
}

// The guard withdraws the routes when the lease ends, and the router needs time to follow a withdrawal.
func TestAnAnycastNodeRenewsItsLeaseAndWithdrawsBeforeItResets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, nil, asAnycast(w))
		defer end()
		s.locked(func() { s.failed = []string{"web"} })
		for range 10 {
			time.Sleep(AnycastLease / 3)
			got := w.desired()
			if left := time.Until(got.Until); !got.Answer || left < AnycastLease/2 || left > AnycastLease {
				t.Fatalf("got %+v with %v left, want to answer for at least half a lease", got, left)
			}
		}
		s.locked(func() {
			if !s.fitness.Announces() || s.published.FailedServices != 1 {
				t.Errorf("got %+v and %+v, want to announce with one failed service", s.fitness, s.published)
			}
		})

		w.takeLines()
		var resigning sync.WaitGroup
		resigning.Go(func() { o.Resign(t.Context()) })
		synctest.Wait()
		expect(t, w.lines(), "want hold true answer false")
		s.wantCapacity(t, cluster.Capacity{}, "stopping")
		time.Sleep(routed{}.Delays().Announce - ms)
		expect(t, w.lines(), "want hold true answer false")
		resigning.Wait()
		if got, want := w.lines(), "standby, clear false"; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestWhyAnAnycastNodeDoesNotAnnounce(t *testing.T) {
	problem := []vip.AddressProblem{{Why: "no carrier"}}
	for _, c := range []struct {
		name      string
		addresses AnnouncerState
		unmet     error
		want      AnycastStatus
		wantRoles string
	}{
		{"the listeners are not open", addressesClear, ErrNotOpen, AnycastStatus{Why: ErrNotOpen.Error()}, ""},
		{"the kernel is slow", addressesClear, nil, AnycastStatus{Why: whyPending}, ""},
		{"no address can be held", AnnouncerState{Problems: problem}, nil, AnycastStatus{Why: "no carrier"}, "fault"},
		{"some address is held", AnnouncerState{Held: true, Problems: problem}, nil, AnycastStatus{Announced: true}, "holder"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			w.freezeKernel(c.addresses)
			s, o, end := startOwner(t, w, nil, asAnycast(w))
			defer end()
			s.locked(func() { s.unmet[0] = c.unmet })
			settle()
			o.SettingsKnown()
			settle()
			if got := o.Status().Anycast; got == nil || *got != c.want {
				t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
			}
			if got := s.notified(); got != c.wantRoles {
				t.Errorf("%s: got the roles %q, want %q", c.name, got, c.wantRoles)
			}
		})
	}
}

// The last node that announces must go on, and a router needs time to learn another node's route.
func TestADrainedAnycastNodeWithdrawsOnlyWhenAnotherHasAnnouncedForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, nil, asAnycast(w))
		defer end()
		delay := routed{}.Delays().Announce
		for _, step := range []struct {
			name                    string
			after                   time.Duration
			drained, otherAnnounces bool
			want                    State
		}{
			{"drained, and alone", 0, true, false, Announcing},
			{"another node announces", time.Second, true, true, Announcing},
			{"it stops again", delay / 2, true, false, Announcing},
			{"it announces anew", time.Second, true, true, Announcing},
			{"for long enough", 2 * delay, true, true, Standby},
			{"it fails afterwards", time.Second, true, false, Standby},
			{"undrained", time.Second, false, true, Announcing},
			{"drained again", time.Second, true, true, Announcing},
			{"the other node has reported since", 2 * delay, true, true, Standby},
		} {
			time.Sleep(step.after)
			s.setDrained(step.drained)
			s.locked(func() {
				s.members = []cluster.MemberStatus{{ID: cluster.ID{2}, Announcing: step.otherAnnounces, Heard: time.Now()}}
			})
			o.Recheck()
			time.Sleep(10 * ms) // the kernel follows
			o.Recheck()
			synctest.Wait()
			if got := o.Role().State; got != step.want {
				t.Errorf("%s: got %q, want %q", step.name, got, step.want)
			}
		}
	})
}
