package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"pen/state"
	"pen/test/racedetector"
)

func TestLevelDelayCounts(t *testing.T) {
	peers := func(heard bool, knows state.Level) []peerVersion {
		return []peerVersion{{name: "b", heard: true, knows: state.NewestLevel}, {name: "c", heard: heard, knows: knows}}
	}
	var c levelDelayClock
	now := time.Now()
	for i, step := range []struct {
		after time.Duration
		all   []peerVersion
		want  time.Duration
	}{
		{0, peers(true, state.NewestLevel), levelDelay},
		{time.Hour, peers(true, state.NewestLevel), levelDelay - time.Hour},
		{time.Hour, peers(false, 0), levelDelay - time.Hour}, // nobody knows with what it comes back
		{time.Hour, peers(false, 0), levelDelay - time.Hour},
		{time.Hour, peers(true, state.NewestLevel), levelDelay - time.Hour},
		{time.Hour, peers(true, state.NewestLevel), levelDelay - 2*time.Hour},
		{time.Hour, peers(true, state.NewestLevel-1), levelDelay}, // it went back
		{time.Hour, peers(true, state.NewestLevel), levelDelay},
		{levelDelay, peers(true, state.NewestLevel), 0},
	} {
		now = now.Add(step.after)
		c.advance(now, step.all, state.NewestLevel-1)
		if got := c.left(state.NewestLevel - 1); got != step.want {
			t.Errorf("step %d: %v left, want %v", i, got, step.want)
		}
	}
	if got := (levelDelayClock{}).left(1); got != 0 {
		t.Errorf("a new cluster waits for %v", got)
	}
}

// A cluster that runs stays at its level, so that each node can go back, until somebody says otherwise.
func TestLevelWaitsForTheOperator(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		a, b := c.start(0), c.start(1)
		<-a.Joined()
		<-b.Joined()
		c.proposeFirstSettings(a)
		r, err := a.Propose(t.Context(), state.Command{Ops: []state.Op{state.SetLevel{Level: state.NewestLevel - 1}}})
		if err = errors.Join(err, r.Err); err != nil {
			t.Fatal(err)
		}
		if _, err := b.RaiseLevel(t.Context(), "operator"); err == nil || !strings.Contains(err.Error(), "is not heard of") {
			t.Errorf("while one is away: got %v", err)
		}
		last := c.start(2)
		<-last.Joined()
		time.Sleep(20 * time.Second)
		for i, n := range []*testNode{a, b, last} {
			if s := n.Status().Level; s.Now != state.NewestLevel-1 || len(s.Waits) > 0 || s.Delay < 86000 || s.Delay > 86400 {
				t.Errorf("node %d: got %+v", i, s)
			}
		}
		if to, err := b.RaiseLevel(t.Context(), "operator"); err != nil || to != state.NewestLevel {
			t.Errorf("got level %d, %v", to, err)
		}
		for _, n := range []*testNode{a, b, last} {
			await(t, "the newest level", 5*time.Second, func() bool { return n.Status().Level.Now == state.NewestLevel })
		}
	})
}
