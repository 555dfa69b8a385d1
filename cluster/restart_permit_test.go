package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"pen/test/lib/racedetector"
)

// One node restarts at a time, and only while the others are ready, whoever leads by then.
func TestRestartPermits(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		var all []*testNode
		for i := range 3 {
			n := c.start(i)
			n.Self.SetFitness(Unable(NoVIP))
			all = append(all, n)
		}
		for _, n := range all {
			<-n.Joined()
		}
		c.proposeFirstSettings(all[0])
		refused := func(n *testNode, want string) {
			t.Helper()
			if err := n.RequestRestartPermit(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		refused(all[0], "the leader has changed")
		time.Sleep(restartExclusive)
		if err := all[0].RequestRestartPermit(t.Context()); err != nil {
			t.Fatal(err)
		}
		refused(all[1], " restarts")
		refused(all[2], " restarts")
		time.Sleep(restartExclusive)
		if err := all[1].RequestRestartPermit(t.Context()); err != nil {
			t.Errorf("after the first one: %v", err)
		}
		c.kill(2)
		time.Sleep(restartExclusive)
		refused(all[0], "is not heard of")
	})
}

// The only node that passes its check keeps asking, and must not keep the others waiting.
func TestStandbysRestartWhileOnlyTheHolderPasses(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		holder, second, third := newTestCluster(t, 3).formThree()
		second.Self.SetFitness(Fitness{Cause: TrackFailed})
		third.Self.SetFitness(Fitness{Cause: TrackFailed})
		for _, n := range []*testNode{second, third} {
			time.Sleep(restartExclusive)
			if err := holder.RequestRestartPermit(t.Context()); !errors.Is(err, ErrNoCandidate) {
				t.Errorf("the holder: got %v, want %v", err, ErrNoCandidate)
			}
			must(t, n.RequestRestartPermit(t.Context()))
		}
	})
}

func TestRestartObstacles(t *testing.T) {
	type members = []MemberStatus
	ready, holder := MemberStatus{Eligible: true}, MemberStatus{Eligible: true, Holding: true}
	failing, broken, announcing := MemberStatus{Fitness: Fitness{Cause: TrackFailed}}, MemberStatus{Why: "port in use"}, MemberStatus{Announcing: true}
	for _, c := range []struct {
		name    string
		members members // a, which asks, b and c
		want    string
	}{
		{"beside a failed check", members{ready, holder, failing}, ""},
		{"beside an impaired node", members{ready, holder, {Fitness: Fitness{Cause: Impaired}}}, ""},
		{"beside a broken node", members{ready, holder, broken}, "c is not ready: port in use"},
		{"broken itself", members{broken, holder, broken}, ""},
		{"beside a starting node", members{failing, holder, {Why: "starting", Fitness: Unable(NoSettings)}}, "c is not ready: starting"},
		{"the others are cut off from each other", members{holder, ready, {Eligible: true, Unheard: []ID{{2}}}}, "c does not hear b"},
		{"one of two that announce", members{announcing, announcing, failing}, ""},
		{"the last that announces", members{announcing, {Drained: true}, failing}, "no other node announces the anycast addresses"},
		{"the last that reaches the servers", members{announcing, {Announcing: true, FailedServices: 1}}, "the other nodes that announce reach fewer servers"},
		{"none reaches the servers", members{{Announcing: true, FailedServices: 1}, {Announcing: true, FailedServices: 1}}, ""},
		{"a pair with fallback", members{ready, {Eligible: true, Holding: true, FallbackEnabled: true}}, ""},
		{"a pair without", members{ready, holder}, "without this node there is no quorum, and no node would hold the addresses"},
	} {
		for i := range c.members {
			m := &c.members[i]
			m.ID, m.Name, m.Alive, m.Role = ID{byte(i + 1)}, "abc"[i:i+1], true, RoleVoter
		}
		if got := restartObstacle(NodeStatus{Members: c.members, Voters: len(c.members)}, ID{1}); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestWhichMembersDelayARestart(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(a, asker, c *MemberStatus)
		want   string
	}{
		{"a learner", func(_, _, c *MemberStatus) { c.Role = RoleLearner }, "c is not a voter yet"},
		{"a node that has not joined", func(_, _, c *MemberStatus) { c.Role = RoleAbsent }, "c is not a voter yet"},
		{"a stuck disk", func(_, _, c *MemberStatus) { c.DiskStuck = true }, "c cannot vote: its disk has failed"},
		{"the asker's disk is stuck too", func(_, asker, c *MemberStatus) { asker.DiskStuck, c.DiskStuck = true, true }, ""},
		{"a cut between the others", func(a, _, c *MemberStatus) { c.Unheard = []ID{a.ID} }, "c does not hear a"},
		{"a cut from the asker", func(_, asker, c *MemberStatus) { c.Unheard = []ID{asker.ID} }, ""},
		{"a dead node", func(a, _, c *MemberStatus) { a.Alive, c.Unheard = false, []ID{a.ID} }, "a is not heard of"},
		{"a broken anycast node", func(a, asker, c *MemberStatus) {
			a.Announcing = true
			asker.Announcing = true
			asker.Eligible = false
			c.Eligible = false
		}, "c is not ready: unknown"},
	} {
		s := NodeStatus{Voters: 3}
		for i, name := range []string{"a", "b", "c"} {
			s.Members = append(s.Members, MemberStatus{ID: ID{byte(i + 1)}, Name: name, Role: RoleVoter, Alive: true, Eligible: true})
		}
		tt.change(&s.Members[0], &s.Members[1], &s.Members[2])
		if got := restartObstacle(s, s.Members[1].ID); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestTheOnlyVoterMayRestart(t *testing.T) {
	only := MemberStatus{ID: ID{1}, Role: RoleVoter, Alive: true, Eligible: true, Holding: true}
	if got := restartObstacle(NodeStatus{Voters: 1, Members: []MemberStatus{only}}, only.ID); got != "" {
		t.Errorf("got the obstacle %q, want none", got)
	}
}

// A node whose permit has expired asks again, as after a slow transfer.
func TestTheNodeWithThePermitNeedNotWaitForAnother(t *testing.T) {
	p := restartPermit{to: ID{1}, given: t0}
	reelected := NodeStatus{Since: t0.Add(time.Second)}
	must(t, p.grant(ID{1}, reelected, t0.Add(RestartWithin)))
}

func TestARestartWaitsOnlyForSlowVoters(t *testing.T) {
	withSickDisks(t, 2, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
		for _, sync := range []time.Duration{0, 500 * ms} {
			disks[1-holder].slow(sync)
			c.propose(holder, 1)
			time.Sleep(time.Second)
			began := time.Now()
			c.nodes[holder].AwaitSlowVoters(t.Context())
			if got := time.Since(began); got < 2*sync || got > 10*sync {
				t.Errorf("it waits %v, want a few syncs of %v", got, sync)
			}
		}
	})
}
