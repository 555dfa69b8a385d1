package config

import (
	"slices"
	"strings"
	"testing"

	"pen/state"
)

func weightsOf(v *state.View) (all []int) {
	for _, s := range v.Service("").Servers {
		all = append(all, s.Weight)
	}
	return all
}

// TestTheFirstWeightTakesNobodyOut: those of whom nobody has said a weight have 1.
func TestTheFirstWeightTakesNobodyOut(t *testing.T) {
	const servers = "hash\nserver 0 address 10.0.0.1 port 80\nserver 1 address 10.0.0.2 port 80\nserver 2 address 10.0.0.3 port 80\n"
	for _, c := range []struct {
		name, file string
		commands   string
		want       []int
	}{
		{"by command", servers, "server 0 weight 2", []int{2, 1, 1}},
		{"of all in a row", servers, "server 0 weight 2\nserver 1 weight 3\nserver 2 weight 4", []int{2, 3, 4}},
		{"and one taken away", servers, "server 0 weight 2\nserver 1 weight 0", []int{2, 0, 1}},
		{"a server that comes later", servers, "server 0 weight 2\nserver 3 address 10.0.0.4 port 80", []int{2, 1, 1, 1}},
		{"no weight", servers, "server 0 weight 0", []int{0, 0, 0}},
		{"with weight on", servers + "weight\n", "server 0 weight 2", []int{2, 0, 0}},
		{"with weight on later", strings.TrimPrefix(servers, "hash\n"), "server 0 weight 2\nweight", []int{2, 0, 0}},
		{"with hash on later", strings.TrimPrefix(servers, "hash\n"), "server 0 weight 2\nhash", []int{2, 1, 1}},
		{"with hash machine on later", strings.TrimPrefix(servers, "hash\n"), "server 0 weight 2\nhash machine", []int{2, 1, 1}},
		{"with weighted_roundrobin", servers + "weight\n", "server 0 weight 2\nweighted_roundrobin", []int{2, 1, 1}},
		{"in a file", servers + "server 0 weight 2\n", "", []int{2, 1, 1}},
		{"in a file that says 0", servers + "server 0 weight 2\nserver 1 weight 0\n", "", []int{2, 0, 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := planned(t, c.file)
			m := state.New()
			apply := func(ops []state.Op, more []state.Op) {
				t.Helper()
				if r := m.Apply(state.Command{Ops: slices.Concat(ops, more)}); r.Err != nil {
					t.Fatal(r.Err)
				}
			}
			apply(p.Ops, p.Weights(m.View(), p.Ops))
			for line := range strings.Lines(c.commands) {
				s, reply := ParseControl(strings.TrimSpace(line))
				if reply != nil {
					t.Fatal(reply)
				}
				ops, err := s.Ops(t.Context(), names, m.View(), noon)
				if err != nil {
					t.Fatal(err)
				}
				apply(ops, Weights(m.View(), ops))
			}
			if got := weightsOf(m.View()); !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

// TestAWeightThatLeavesTheFile: the server is one without a weight again, not one that
// gets no clients.
func TestAWeightThatLeavesTheFile(t *testing.T) {
	const servers = "hash\nserver 0 address 10.0.0.1 port 80\nserver 1 address 10.0.0.2 port 80\n"
	with, without := planned(t, servers+"server 0 weight 2\n"), planned(t, servers)
	m := state.New()
	m.Apply(state.Command{Ops: slices.Concat(with.Ops, with.Weights(m.View(), with.Ops))})
	ops := state.Merge(with.View, without.View, m.View())
	m.Apply(state.Command{Ops: slices.Concat(ops, without.Weights(m.View(), ops))})
	if got := weightsOf(m.View()); !slices.Equal(got, []int{1, 1}) {
		t.Errorf("got %v, want 1 each", got)
	}
}

// TestAnOldStateKeepsItsWeights: the same file is no change.
func TestAnOldStateKeepsItsWeights(t *testing.T) {
	file := planned(t, "hash\nserver 0 address 10.0.0.1 port 80 weight 2\nserver 1 address 10.0.0.2 port 80\n")
	m := state.New()
	m.Apply(state.Command{Ops: file.Ops}) // as a program before has done it
	ops := state.Merge(file.View, file.View, m.View())
	if ops = append(ops, file.Weights(m.View(), ops)...); len(ops) > 0 {
		t.Errorf("the same file changes %v", ops)
	}
}

// TestServersOfTheCommandLineWithoutAWeight: the field may be missing there, too.
func TestServersOfTheCommandLineWithoutAWeight(t *testing.T) {
	for text, want := range map[string]bool{"a:80:0:0:2": true, "a:80": false, "a": false, "a:80:0:0": false, "a:80:1:2:0": true, "[::1]:80": false, "[::1]:80:0:0:0": true, "/run/x": false} {
		s, err := ParseServer(text)
		if err != nil || s.hasWeight() != want {
			t.Errorf("%s: got %v, %v", text, s.hasWeight(), err)
		}
	}
}

func TestBackupsAndWeightedRoundRobinAreReadAndWritten(t *testing.T) {
	for lines, want := range map[string]string{
		"weighted_roundrobin":                  "\nweighted_roundrobin\n",
		"weighted_roundrobin sticky":           "\nweighted_roundrobin sticky\n",
		"server 0 backup prio 2":               " prio 2 backup on\n",
		"server 0 name backup backup":          " name backup backup on\n",
		"server 0 backup sticky":               " backup sticky\n",
		"server 0 backup\nserver 0 backup off": " prio 0\n",
	} {
		plan := planned(t, "listen 80\nserver 0 address 10.0.0.1 port 80\n"+lines+"\n")
		text := writtenPlan(t, plan)
		if lost := state.Diff(planned(t, text).View, plan.View); !strings.Contains(text, want) || len(lost) > 0 {
			t.Errorf("%q: lost %v, or no %q in\n%s", lines, lost, want, text)
		}
	}
}
