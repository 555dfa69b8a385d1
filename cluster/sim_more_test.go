package cluster

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport/memnet"
	"pen/test/lib/tier"
)

// wipe takes the disk of a node away, which does not run. It is another node then.
func (s *sim) wipe(i int) {
	s.wiped++
	s.stores[i] = raft.NewInmemStore()
	if !s.w.same {
		s.ids[i][1]++
	}
}

// spare reports whether a disk may be lost now: all others run and vote. Who loses a
// majority of the disks has lost the cluster.
func (s *sim) spare(i int) bool {
	for j, n := range s.nodes {
		if j == i {
			continue
		}
		if n == nil || n.core.raft.State() == raft.Shutdown {
			return false
		}
		all := election.Voters(n.core.raft)
		for k := range simNodes {
			if k != i && !slices.Contains(all, s.ids[k].String()) {
				return false
			}
		}
	}
	return true
}

// members lets a leader make one change of the members: who is there no more goes,
// who is new votes. Now and then one goes that is there.
func (s *sim) members(leader int, random bool, which int) {
	c := s.nodes[leader].core
	r := c.raft
	servers := r.GetConfiguration().Configuration().Servers
	in := func(id string) bool {
		return slices.ContainsFunc(servers, func(v raft.Server) bool { return string(v.ID) == id })
	}
	// It ends with the node at the latest, as its main loop does.
	do := func(f func() raft.IndexFuture) {
		s.joined++
		s.ending.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			_ = c.await(ctx, f())
		})
	}
	if random && which != leader && len(servers) == simNodes {
		id := raft.ServerID(s.ids[which].String())
		do(func() raft.IndexFuture { return r.RemoveServer(id, 0, time.Second) })
		return
	}
	for _, v := range servers {
		if !slices.ContainsFunc(s.ids[:], func(id ident.ID) bool { return id.String() == string(v.ID) }) {
			do(func() raft.IndexFuture { return r.RemoveServer(v.ID, 0, time.Second) })
			return
		}
	}
	for i := range simNodes {
		if id := s.ids[i].String(); !in(id) && s.nodes[i] != nil {
			do(func() raft.IndexFuture {
				return r.AddVoter(raft.ServerID(id), raft.ServerAddress(memnet.Addr(i).String()), 0, time.Second)
			})
			return
		}
	}
}

// TestSimPromises: the other things that the proof speaks of, under all faults. The
// first of each pair must not overlap. The second breaks what the first keeps.
func TestSimPromises(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	apart := []time.Duration{400 * ms, 200 * ms, 100 * ms}
	for _, w := range []struct {
		weather
		breaks bool
	}{
		{weather{name: "slow release", signal: "released", lets: 90 * ms}, false},
		{weather{name: "released before the address is gone", signal: "released", lets: 90 * ms, early: true}, true},
		{weather{name: "unequal timings", timings: apart}, false},
		{weather{name: "a lease by the own timing", timings: apart, tune: func(e *election.State) { e.TestLease = e.HB / 2 }}, true},
		{weather{name: "wiped disks and changes of the members", wipes: true, storm: 300}, false},
		{weather{name: "wiped disks, taken for the nodes they were, not silent", wipes: true, same: true, awake: true, storm: 100, tune: func(e *election.State) { e.TestLease = e.HB }}, true},
	} {
		w.hb, w.faults, w.dur = 200*ms, true, 2*time.Minute
		if w.breaks {
			w.dur *= 2
		}
		t.Run(w.name, func(t *testing.T) {
			longIf(t, w.breaks)
			t.Parallel()
			wiped, joined := 0, 0
			for k := range searches {
				a := trial(t, w.weather)
				wiped, joined = wiped+a.wiped, joined+a.joined
				switch {
				case !w.breaks && a.overlap > 0:
					t.Errorf("two leases at once for %v", a.overlap)
				case !w.breaks && quantile(a.heal, 1) > 3*time.Second:
					t.Errorf("no lease %v after everything was well", quantile(a.heal, 1))
				case w.wipes && !w.breaks && (wiped < 10 || joined < 10) && k < 4:
					continue // there was hardly a leader in this one who could let them in
				case w.wipes && !w.breaks && (wiped < 10 || joined < 10):
					t.Errorf("%d disks wiped, %d changes of members", wiped, joined)
				case w.breaks && a.overlap == 0 && k < searches-1:
					continue
				case w.breaks && a.overlap == 0:
					t.Error("no overlap seen")
				}
				return
			}
		})
	}
}

// A successor campaigns when it hears the release, and may have won before raft's own request
// reaches it.
func TestSimLateTransferRequestLeavesTheLeader(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	simulate(t, 1, weather{hb: 200 * ms, script: func(s *sim) {
		leader, before := s.steadyLeader()
		sender := s.nodes[(leader+1)%simNodes].core
		q := &raft.TimeoutNowRequest{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(sender.id)}
		must(s.t, sender.trans.TimeoutNow(raft.ServerID(s.ids[leader].String()), s.nodes[leader].core.trans.LocalAddr(), q, &raft.TimeoutNowResponse{}))
		if _, after := s.steadyLeader(); after != before {
			s.t.Errorf("term %d after the request, want %d", after, before)
		}
	}})
}
