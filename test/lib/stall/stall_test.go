package stall

import "testing"

// script is a test whose attempts end as its letters say: passed, failed, void, or both of the last.
type script struct {
	ends   string
	played int
	errors int
}

func (s *script) Run(_ string, f func(*testing.T)) bool {
	f(nil)
	s.played++
	return s.ends[s.played-1] == 'p' || s.ends[s.played-1] == 'v'
}

func (s *script) Errorf(string, ...any) { s.errors++ }

func TestOnlyVoidAttemptsAreRepeated(t *testing.T) {
	for _, c := range []struct {
		ends   string
		errors int
		want   string
	}{
		{"p", 0, "failed: []; undecided: []; 0 void attempts: []"},
		{"f", 0, "failed: [7]; undecided: []; 0 void attempts: []"},
		{"b", 0, "failed: [7]; undecided: []; 0 void attempts: []"},
		{"vf", 0, "failed: [7]; undecided: []; 1 void attempts: [7]"},
		{"vvp", 0, "failed: []; undecided: []; 2 void attempts: [7 7]"},
		{"vvv", 1, "failed: []; undecided: [7]; 3 void attempts: [7 7 7]"},
	} {
		var r Replays
		s := &script{ends: c.ends}
		r.Play(s, 7, func(*testing.T) bool { return s.ends[s.played] == 'v' || s.ends[s.played] == 'b' })
		if got := r.String(); got != c.want || s.played != len(c.ends) || s.errors != c.errors {
			t.Errorf("%s: got %q after %d attempts with %d errors, want %q with %d", c.ends, got, s.played, s.errors, c.want, c.errors)
		}
	}
}

func TestMostRoundsMustBeDecided(t *testing.T) {
	for _, c := range []struct {
		void, all int
		passes    bool
	}{{0, 0, true}, {0, 1, true}, {1, 1, false}, {10, 20, true}, {11, 20, false}} {
		if err := CheckShare(c.void, c.all); (err == nil) != c.passes {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
