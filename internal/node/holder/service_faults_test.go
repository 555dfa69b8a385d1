package holder

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
)

func TestANodeWithAMissingCertificateHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, kernel{w})
		defer end()
		o.Configured(errors.New("read new.pem: no such file"))
		w.set(stands(3))
		if settle(); o.Role().State != Holding || s.Impairment().Cause != cluster.ServiceFailed {
			t.Errorf("got %+v and %+v, want an impaired holder", o.Role(), s.Impairment())
		}
		o.Configured(nil)
		if settle(); !o.Status().Eligible() {
			t.Errorf("still impaired: %+v", s.Impairment())
		}
	})
}

func TestAnExpiredCertificateImpairsOnlyBesideABetterNode(t *testing.T) {
	all := cluster.Capacity{All: true}
	for _, c := range []struct {
		name    string
		other   cluster.Fitness
		version uint32
		want    cluster.Cause
	}{
		{"a renewed one", cluster.Fitness{Capacity: all}, 6, cluster.Degraded},
		{"the same one", cluster.Fitness{Capacity: all, ServiceFaults: 1}, 6, ""},
		{"a witness", cluster.Fitness{}, 6, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			s, o, end := runOwner(t, w, kernel{w})
			defer end()
			o.Configured(nil)
			o.Recheck()
			s.locked(func() {
				s.expired, s.members = []string{"www.pem"}, []cluster.MemberStatus{{Fitness: c.other, StateVersion: c.version}}
			})
			if settle(); s.Impairment().Cause != "" {
				t.Errorf("beside %s: impaired before the other node could report", c.name)
			}
			if time.Sleep(sharedFaultTime); s.Impairment().Cause != c.want {
				t.Errorf("beside %s: got %+v, want %q", c.name, s.Impairment(), c.want)
			}
		})
	}
}

func TestAnycastWithdrawsForAServiceOnlyBesideABetterNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, o, end := runOwner(t, newWorld(), nil, func(c *Config) { c.Anycast = &translated{} })
		defer end()
		o.Configured(errors.New("read new.pem: no such file"))
		for faults, want := range []State{Fault, Announcing} {
			s.locked(func() {
				s.members = []cluster.MemberStatus{{ID: cluster.ID{2}, Announcing: true, Fitness: cluster.Fitness{ServiceFaults: faults}}}
			})
			if settle(); o.Role().State != want {
				t.Errorf("beside a node with %d faults: got %v, want %v", faults, o.Role().State, want)
			}
		}
	})
}

// The leader chooses among impaired nodes by the cause and the count.
func TestHowServiceFaultsAreRanked(t *testing.T) {
	better := cluster.MemberStatus{Fitness: cluster.Fitness{Capacity: cluster.Capacity{All: true}}}
	self := better // as last reported
	self.Self = true
	for _, c := range []struct {
		name               string
		unapplied, outside error
		expired            []string
		nothingWorks       bool
		member             cluster.MemberStatus
		want               cluster.Cause
		wantCount          int
	}{
		{name: "two settings fail", unapplied: errors.Join(errors.New("a"), errors.New("b")), want: cluster.ServiceFailed, wantCount: 2},
		{name: "the only setting fails", unapplied: errors.New("a"), nothingWorks: true, want: cluster.Unserving, wantCount: 1},
		{name: "a service outside the data plane fails", outside: errors.New("a"), want: cluster.ServiceFailed, wantCount: 1},
		{name: "one certificate has expired", expired: []string{"a"}, member: better, want: cluster.Degraded, wantCount: 1},
		{name: "the only one has", expired: []string{"a"}, nothingWorks: true, member: better, want: cluster.Impaired, wantCount: 1},
		{name: "there is no other node", expired: []string{"a"}, member: self, wantCount: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			s, o, end := runOwner(t, w, kernel{w}, func(cfg *Config) {
				cfg.ServiceErr = func() error { return c.outside }
			})
			defer end()
			s.locked(func() {
				s.expired = c.expired
				s.nothingWorks = c.nothingWorks
				s.members = []cluster.MemberStatus{c.member}
			})
			o.Configured(c.unapplied)
			o.Recheck()
			s.locked(func() {
				if got, count := s.impaired.Cause, s.fitness.ServiceFaults; got != c.want || count != c.wantCount {
					t.Errorf("%s: got %q and %d faults, want %q and %d", c.name, got, count, c.want, c.wantCount)
				}
			})
		})
	}
}

// With `preempt`, the addresses would come back for the time in which the node seems sound.
func TestASecondExpiredCertificateDoesNotLiftTheImpairment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, kernel{w})
		defer end()
		better := cluster.MemberStatus{Fitness: cluster.Fitness{Capacity: cluster.Capacity{All: true}}}
		for _, expired := range [][]string{{"www.pem"}, {"www.pem", "shop.pem"}} {
			s.locked(func() {
				s.members = []cluster.MemberStatus{better}
				s.expired = expired
			})
			o.Configured(nil)
			settle()
			if got := s.Impairment().Cause; got != cluster.Degraded {
				t.Errorf("with %q: got %q, want %q", expired, got, cluster.Degraded)
			}
		}
	})
}

// The drained node is about to withdraw, so nobody would announce.
func TestAnycastDoesNotWithdrawForAServiceBesideADrainedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, nil, asAnycast(w))
		defer end()
		s.locked(func() { s.members = []cluster.MemberStatus{{ID: cluster.ID{2}, Announcing: true, Drained: true}} })
		o.Configured(errors.New("read new.pem: no such file"))
		settle()
		if got := o.Role().State; got != Announcing {
			t.Errorf("got %q, want %q", got, Announcing)
		}
	})
}
