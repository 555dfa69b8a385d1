package commands

import (
	"slices"
	"strings"
	"testing"

	"pen/internal/admin/facts"
	"pen/internal/config"
	"pen/state"
)

func TestTwoPrimariesAreANoteOrAProblem(t *testing.T) {
	for _, tt := range []struct {
		check                 string
		second                facts.Condition
		single, note, problem bool
	}{
		{check: "redis", second: isUp},
		{check: "redis primary", second: isUp, note: true},
		{check: "http /primary 200", second: isUp, note: true},
		{check: "redis primary", second: facts.Condition{State: "up", Unchecked: true}},
		{check: "redis primary", second: isRefused, single: true},
		{check: "redis primary", second: isUp, single: true, problem: true},
		{check: "redis primary", second: facts.Condition{State: "failed", Why: "a_second_primary"}, single: true, problem: true},
	} {
		m, s := state.New(), serviceOf(isUp, tt.second)
		m.Apply(state.Command{Ops: []state.Op{state.Set{Option: state.OptHealth, Value: state.Text(tt.check)}}})
		s.Name, s.SinglePrimary = state.DefaultService, tt.single
		notes := primaryNotes([]facts.Service{s}, m.View(), &config.Local{Cluster: "shop"})
		if alone := primaryNotes([]facts.Service{s}, m.View(), &config.Local{}); len(alone) > 0 {
			t.Errorf("%+v: got the notes %q on a standalone node", tt, alone)
		}
		problem := slices.ContainsFunc(serviceProblems(&s), func(p facts.Problem) bool { return p.Kind == facts.TwoPrimaries })
		if (len(notes) > 0) != tt.note || problem != tt.problem {
			t.Errorf("%+v: got notes %q and problem %v", tt, notes, problem)
		}
	}
}

func TestASecondPrimaryIsReportedWithTheCommandThatAdmitsIt(t *testing.T) {
	for why, want := range map[string]bool{"a_second_primary": true, "a_second_primary;_connection_refused": true, "connection_refused": false} {
		s := serviceOf(isRefused, facts.Condition{State: "failed", Why: why})
		got := slices.ContainsFunc(serviceProblems(&s), func(p facts.Problem) bool { return strings.HasSuffix(p.Fix, " server 1 admit") })
		if got != want {
			t.Errorf("%s: got the command %v, want %v", why, got, want)
		}
	}
}

func TestTheAdviceCallsNeitherPrimaryStale(t *testing.T) {
	s := serviceOf(isUp, facts.Condition{State: "failed", Why: "a_second_primary"})
	s.SinglePrimary = true
	all := serviceProblems(&s)
	if len(all) != 2 || !strings.Contains(all[1].Why, "cannot tell which of the two has the newer data") {
		t.Fatalf("got %+v, want two problems, of which the server's admits what pen cannot know", all)
	}
	for _, p := range all {
		if !strings.HasPrefix(p.Fix, "compare their data") || strings.Contains(p.Why, "stale") {
			t.Errorf("got %q and %q, want a comparison before anything else", p.Why, p.Fix)
		}
	}
}

func TestAServiceWithoutClientsNamesThePrimaryThatIsKeptOut(t *testing.T) {
	for why, want := range map[string]string{
		"a_second_primary":                     "not served: server 1 (a:80) is kept out as a second primary",
		"a_second_primary;_connection_refused": "not served: no server is the primary",
	} {
		s := serviceOf(facts.Condition{State: "failed", Replica: true}, facts.Condition{State: "failed", Why: why})
		if s.Text != want {
			t.Errorf("%s: got %q, want %q", why, s.Text, want)
		}
	}
}
