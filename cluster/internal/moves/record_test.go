package moves

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/cluster/internal/ident"
)

var start = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func at(seconds float64) time.Time { return start.Add(time.Duration(seconds * float64(time.Second))) }

// held returns a tenure of the node whose id begins with that digit.
func held(node byte, term uint64, from, until float64) Tenure {
	return Tenure{
		Node: ident.ID{node << 4}, Number: uint64(from * 1000),
		Term:   term,
		Began:  at(from),
		Length: at(until).Sub(at(from)),
	}
}

func recordOf(all ...Tenure) *Record {
	r := new(Record)
	for _, t := range all {
		r.Add(t)
	}
	return r
}

// describe returns the moves as in "1>2@10 2>1@20".
func describe(r *Record) string {
	var words []string
	for _, m := range r.Moves() {
		words = append(words, fmt.Sprintf("%c>%c@%g", m.From[0], m.To[0], m.At.Sub(start).Seconds()))
	}
	return strings.Join(words, " ")
}

func TestMovesFollowFromTenuresInAnyOrder(t *testing.T) {
	for _, c := range []struct {
		name    string
		tenures []Tenure
		want    string
	}{
		{"no holder", nil, ""},
		{"the first holder", []Tenure{held(1, 1, 0, 10)}, ""},
		{"a takeover", []Tenure{held(1, 1, 0, 10), held(2, 2, 11, 20)}, "1>2@11"},
		{"there and back", []Tenure{held(1, 1, 0, 10), held(2, 2, 10, 20), held(1, 3, 20, 30)}, "1>2@10 2>1@20"},
		{"the holder resumes", []Tenure{held(1, 1, 0, 10), held(2, 1, 11, 20), held(2, 3, 21, 30)}, "1>2@11"},
		{"two holders, and the first stays", []Tenure{held(1, 1, 0, 30), held(2, 1, 10, 20)}, ""},
		{"two holders, and the second stays", []Tenure{held(1, 1, 0, 20), held(2, 1, 10, 30)}, "1>2@10"},
		{"a move after two holders", []Tenure{held(1, 1, 0, 30), held(2, 1, 10, 20), held(2, 2, 30, 40)}, "1>2@30"},
		{"late news of the old holder", []Tenure{held(1, 1, 0, 10.5), held(2, 2, 10, 10)}, "1>2@10"},
		{"late news of a brief holder", []Tenure{held(1, 1, 10.25, 10.25), held(2, 2, 10, 20)}, "1>2@10"},
		{"a recovery lowers the term", []Tenure{held(1, 9, 0, 10), held(2, 2, 11, 20)}, "1>2@11"},
	} {
		for range 20 {
			rand.Shuffle(len(c.tenures), func(i, j int) { c.tenures[i], c.tenures[j] = c.tenures[j], c.tenures[i] })
			if got := describe(recordOf(c.tenures...)); got != c.want {
				t.Fatalf("%s: got %q, want %q", c.name, got, c.want)
			}
		}
	}
}

func TestTheOldHoldersCauseComesFirst(t *testing.T) {
	from, to := held(1, 1, 0, 10), held(2, 2, 10, 20)
	to.Reason = "transfer"
	to.Observed = "handed over"
	r := recordOf(from, to)
	want := Move{From: from.Node.String(), To: to.Node.String(), At: at(10), Term: 2, Reason: "transfer", Cause: "handed over"}
	if got := r.Moves(); !slices.Equal(got, []Move{want}) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	yielded := from
	yielded.Yielded = "a command"
	r.Add(yielded)
	r.Add(from)
	want.Cause = "a command"
	if got := r.Moves(); !slices.Equal(got, []Move{want}) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestATenureOnlyGrows(t *testing.T) {
	r := recordOf(held(1, 1, 0, 10), held(1, 1, 0, 30), held(1, 1, 0, 20))
	if got, want := r.Last(), held(1, 1, 0, 30); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestAFullRecordDropsTheOldestTenure(t *testing.T) {
	r := new(Record)
	for i := range 2 * maxTenures {
		r.Add(held(byte(1+i%2), uint64(i), float64(i), float64(i+1)))
	}
	got := r.Moves()
	if len(got) != maxTenures-1 || !got[0].At.Equal(at(maxTenures+1)) {
		t.Errorf("got %d moves from %v on, want %d from %v on", len(got), got[0].At, maxTenures-1, at(maxTenures+1))
	}
}

func TestAHolderThatKeepsResumingDisplacesNoMove(t *testing.T) {
	r := recordOf(held(1, 1, 0, 10))
	for i := range 2 * maxTenures {
		r.Add(held(2, 2, float64(10+i), float64(11+i)))
	}
	if got, want := describe(r), "1>2@10"; got != want || len(r.entries) != maxTenures {
		t.Errorf("got %q from %d entries, want %q from %d", got, len(r.entries), want, maxTenures)
	}
}

func TestAFullRecordKeepsTheTenureThatAMoveHasEnded(t *testing.T) {
	r := new(Record)
	for i := range 2 * maxTenures {
		tenure := held(byte(1+i/2%2), uint64(i), float64(i), float64(i+1)) // each node resumes once
		if i%2 == 1 {
			tenure.Yielded = "a command"
		}
		r.Add(tenure)
	}
	for _, m := range r.Moves() {
		if got, want := m.Cause, "a command"; got != want {
			t.Fatalf("at %v: got %q, want %q", m.At, got, want)
		}
	}
}
