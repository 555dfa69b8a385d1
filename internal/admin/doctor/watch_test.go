package doctor

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/internal/admin/facts"
	"pen/internal/config"
	"pen/state"
)

// otherNode is a cluster with one other node.
type otherNode struct {
	Cluster
	ineligible    bool
	drainedHolder bool
	level         uint32
	answers       map[string]string // by question
}

// hasImpairments returns an eligible node that has these, in JSON.
func hasImpairments(list string) otherNode {
	return otherNode{answers: map[string]string{askImpairments: list, askImpairmentsNow: list}}
}

func (o otherNode) Status() cluster.NodeStatus {
	m := cluster.MemberStatus{Alive: true, Eligible: !o.ineligible, Drained: o.drainedHolder, Holding: o.drainedHolder, StateVersion: o.level}
	m.ID[0] = 1
	return cluster.NodeStatus{Members: []cluster.MemberStatus{m}}
}

func (o otherNode) Query(_ context.Context, _, what string) ([]byte, error) {
	if answer, ok := o.answers[what]; ok {
		return []byte(answer), nil
	}
	return nil, errors.New("not understood")
}

// watched returns a Doctor that runs one check until the test ends, and its impairment.
func watched(t *testing.T, other otherNode, c check) (*Doctor, *atomic.Value) {
	var impaired atomic.Value
	impaired.Store("")
	d := New(Config{
		Local: func() *config.Local { return nil }, View: func() *state.View { return nil },
		Cluster: other, SetImpaired: func(why string) { impaired.Store(why) },
	})
	d.checks = []check{c}
	var watching sync.WaitGroup
	watching.Go(func() { d.Watch(t.Context()) })
	t.Cleanup(watching.Wait)
	return d, &impaired
}

func TestOnlyALastingFindingImpairs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var closed atomic.Bool
		d, impaired := watched(t, hasImpairments("null"), check{name: "firewall", impairs: true, run: func(*machine) ([]facts.Problem, error) {
			if closed.Load() {
				return []facts.Problem{{Text: "dropped", Impairment: "port 80"}}, nil
			}
			return nil, nil
		}})
		synctest.Wait()
		for _, step := range []struct {
			closed   bool
			lasts    time.Duration
			findings int
			want     string
		}{
			{true, often + confirmAfter/2, 1, ""},
			{false, confirmAfter, 0, ""},
			{true, often + confirmAfter, 1, "port 80"},
			{false, often, 0, ""},
		} {
			closed.Store(step.closed)
			time.Sleep(step.lasts)
			synctest.Wait()
			if got := impaired.Load(); got != step.want || len(d.Findings()) != step.findings {
				t.Fatalf("%+v: impaired %q, findings %v", step, got, d.Findings())
			}
		}
	})
}

func TestAFindingImpairsOnlyBesideABetterNode(t *testing.T) {
	for _, c := range []struct {
		name  string
		other otherNode
		want  string
	}{
		{"sound", hasImpairments(`null`), "port 80"},
		{"drops less", hasImpairments(`["port 80"]`), "port 443"},
		{"drops the same", hasImpairments(`["port 443", "port 80"]`), ""},
		{"drops another", hasImpairments(`["port 25"]`), ""},
		{"has just loaded the same rules", otherNode{answers: map[string]string{askImpairments: `null`, askImpairmentsNow: `["port 80", "port 443"]`}}, ""},
		{"not eligible", otherNode{ineligible: true, answers: hasImpairments(`null`).answers}, ""},
		{"older", otherNode{}, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, impaired := watched(t, c.other, check{name: "firewall", impairs: true, run: func(*machine) ([]facts.Problem, error) {
				return []facts.Problem{{Impairment: "port 80"}, {Impairment: "port 443"}}, nil
			}})
			time.Sleep(often + confirmAfter)
			synctest.Wait()
			if got := impaired.Load(); got != c.want {
				t.Errorf("%s: impaired %q, want %q", c.name, got, c.want)
			}
		})
	}
}

func TestACostlyCheckRunsLessOften(t *testing.T) {
	for _, c := range []struct {
		cost   time.Duration
		urgent bool
		want   time.Duration
	}{
		{time.Millisecond, true, 2 * time.Second},
		{time.Millisecond, false, 30 * time.Second},
		{500 * time.Millisecond, true, 100 * time.Second},
		{time.Minute, true, 5 * time.Minute},
	} {
		if got := pause(c.cost, c.urgent); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
