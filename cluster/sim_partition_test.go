package cluster

import (
	"slices"
	"sync"
	"testing"
	"time"

	"pen/test/lib/tier"
)

// When a partition heals, raft's timers have made candidates of some nodes while others poll, and
// all that was held up arrives at once. Two candidates in one term would lose an election timeout.
func TestSimHealedPartitionTakesOneElection(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	step := 20 * ms
	if testing.Short() {
		step = 150 * ms
	}
	for name, ways := range map[string]func(leader, other int) [][2]int{
		"from the leader": func(l, o int) [][2]int { return [][2]int{{l, o}} },
		"to the leader":   func(l, o int) [][2]int { return [][2]int{{o, l}} },
		"both ways":       func(l, o int) [][2]int { return [][2]int{{l, o}, {o, l}} },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, weather{hb: 200 * ms, script: func(s *sim) {
				s.kill(2, false) // so that no third vote decides
				for lasts := 300 * ms; lasts < 1500*ms; lasts += step {
					leader, before := s.steadyLeader()
					s.partition(ways(leader, 1-leader), lasts)
					healed := time.Now()
					await(s.t, "a lease", 5*time.Second, func() bool { return s.look(0) || s.look(1) })
					if took := time.Since(healed); took > 2*s.w.hb {
						s.t.Errorf("a cut of %v: no lease for %v more", lasts, took)
					}
					if _, after := s.steadyLeader(); after > before+1 {
						s.t.Errorf("a cut of %v: %d elections, want one", lasts, after-before)
					}
				}
			}})
		})
	}
}

// What a dead leader had sent reaches a follower that was cut off, and restarts its timers. Only
// the other follower has the log to win, and by then its raft may be collecting pre-votes.
func TestSimLateDataOfADeadLeaderDelaysByOneTimeout(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	const step = 4 * ms
	simulate(t, 1, weather{hb: 200 * ms, script: func(s *sim) {
		var slow []time.Duration
		for late := step; late < s.w.hb; late += step {
			leader, _ := s.steadyLeader()
			behind, ahead := (leader+1)%simNodes, (leader+2)%simNodes
			var cut sync.WaitGroup
			cut.Go(func() { s.partition([][2]int{{leader, behind}}, 900*ms+late) })
			for range 90 {
				s.nodes[leader].core.raft.Apply([]byte("x"), 0)
				time.Sleep(10 * ms)
			}
			s.kill(leader, true)
			cut.Wait()
			healed := time.Now()
			await(s.t, "a lease", 5*time.Second, func() bool { return s.look(behind) || s.look(ahead) })
			if took := time.Since(healed); took > 2*s.w.hb {
				slow = append(slow, took)
			}
			s.start(leader, nil)
		}
		if len(slow) > 2 { // raft's timers are random, and may make two candidates
			s.t.Errorf("after the late data, there was no lease for %v", slow)
		}
	}})
}

// partition cuts ways between nodes for a while.
func (s *sim) partition(ways [][2]int, lasts time.Duration) {
	s.net.Mu.Lock()
	for _, w := range ways {
		s.net.Cut[w] = true
	}
	s.net.Mu.Unlock()
	time.Sleep(lasts)
	s.net.Mu.Lock()
	clear(s.net.Cut)
	s.net.Mu.Unlock()
}

// steadyLeader lets the cluster come to rest, and returns who has the lease, and in which term.
func (s *sim) steadyLeader() (node int, term uint64) {
	time.Sleep(3 * time.Second)
	node = slices.IndexFunc(s.nodes[:], func(n *simNode) bool { return n != nil && n.core.elector.Lease().Valid })
	if node < 0 {
		s.t.Fatal("nobody has the lease")
	}
	return node, s.nodes[node].core.raft.CurrentTerm()
}
