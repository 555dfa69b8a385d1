package cluster

import (
	"fmt"
	"testing"

	"pen/state"
	"pen/test/lib/racedetector"
)

func TestFormerMembersMakeRoomForADrain(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		l := c.form()
		n, a, b := c.nodes[l], c.nodes[(l+1)%3].ID(), c.nodes[(l+2)%3].ID()
		ops := []state.Op{state.SetNode{Node: a, Drained: true}}
		for i := range state.MaxNodes - 1 {
			ops = append(ops, state.SetNode{Node: fmt.Sprint("former", i), Drained: true})
		}
		must(t, n.proposer(t.Context())(state.Command{Ops: ops}))
		must(t, n.Drain(t.Context(), "test", b))
		if v := n.View(); len(v.DrainedNodes()) != 2 || !v.Drained(a) || !v.Drained(b) {
			t.Errorf("drained: %v, want %s and %s", v.DrainedNodes(), a, b)
		}
	})
}
