package election

import (
	"testing"
	"time"
)

// TestWhoHoldsTheAddresses: they are with the node that can hold most, and leave it
// only for one that can hold more.
func TestWhoHoldsTheAddresses(t *testing.T) {
	all, old := Capacity{All: true, Addresses: 2}, Capacity{All: true} // an older version says no more
	one, none := Capacity{Addresses: 1}, Capacity{}
	for _, c := range []struct {
		name string
		s    TransferCriteria
		to   Capacity
		want bool
	}{
		{"both can hold all", TransferCriteria{Own: all}, all, false},
		{"another version can, too", TransferCriteria{Own: all}, old, false},
		{"and the other way round", TransferCriteria{Own: old}, all, false},
		{"another file has more of them", TransferCriteria{Own: all}, Capacity{All: true, Addresses: 3}, false},
		{"one network is dark here", TransferCriteria{Own: one}, all, true},
		{"it is dark everywhere", TransferCriteria{Own: one}, one, false},
		{"it is dark there", TransferCriteria{Own: all}, one, false},
		{"nothing here, something there", TransferCriteria{}, one, true},
		{"nothing anywhere", TransferCriteria{}, none, false},
		{"they have moved for a gain lately", TransferCriteria{Own: one, InCooldown: true}, all, false},
		{"they have, and nothing is held", TransferCriteria{InCooldown: true}, one, true},
		{"drained", TransferCriteria{Own: all, MustMove: true}, all, true},
		{"drained, and the other can hold less", TransferCriteria{Own: all, MustMove: true}, one, false},
		{"drained lately", TransferCriteria{Own: all, MustMove: true, InCooldown: true}, all, true},
		{"drained, alone", TransferCriteria{Own: all, MustMove: true}, none, false},
	} {
		if got := c.s.Prefers(c.to); got != c.want {
			t.Errorf("%s: yields %t, want %t", c.name, got, c.want)
		}
	}
}

func TestBestCandidate(t *testing.T) {
	full := Candidate{ID: "b", Capacity: Capacity{All: true}}
	for name, worse := range map[string]Candidate{
		"holds less, and is preferred": {ID: "a", Capacity: Capacity{Addresses: 1}, Rank: Rank{Priority: 9}},
		"far behind":                   {ID: "a", Capacity: Capacity{All: true}, Lagging: true, Rank: Rank{Priority: 9}},
		"of a lesser priority":         {ID: "a", Capacity: Capacity{All: true, Addresses: 5}, Rank: Rank{Priority: -1}},
		"of a greater id":              {ID: "c", Capacity: Capacity{All: true}},
	} {
		if full.Compare(worse) >= 0 || worse.Compare(full) <= 0 {
			t.Errorf("%s: it goes first", name)
		}
	}
}

// TestGains: each move for a gain makes the next one wait longer, on every node that
// has heard of them.
func TestGains(t *testing.T) {
	start := time.Now()
	var mine, others CapacityMoves
	for i, want := range []time.Duration{time.Minute, 2 * time.Minute, 4 * time.Minute, 4 * time.Minute} {
		at := mine.CooldownEnd()
		if i == 0 {
			at = start
		}
		mine = mine.Add(CapacityMove{Term: uint64(i + 1), At: at})
		if got := mine.CooldownEnd().Sub(at); got != want {
			t.Errorf("after %d moves: %v of rest, want %v", i+1, got, want)
		}
		heard := at.Add(time.Second)
		for range 3 { // notes come twice a second
			others = others.Merge(mine.ForReport(heard), heard)
		}
		if d := others.CooldownEnd().Sub(mine.CooldownEnd()); len(others) != len(mine) || d.Abs() > time.Millisecond {
			t.Errorf("another node knows %d of %d and is %v apart", len(others), len(mine), d)
		}
	}
	last := mine[len(mine)-1].At
	if again := mine.Add(CapacityMove{Term: 9, At: last.Add(moveCooldownReset)}); again.CooldownEnd().Sub(last) != moveCooldownReset+moveCooldown {
		t.Error("after a long peace the first rest is a short one")
	}
	if said := mine.ForReport(last.Add(moveCooldownReset)); said != nil {
		t.Errorf("what is forgotten is still reported: %v", said)
	}
	for i := range 100 {
		mine = mine.Add(CapacityMove{Term: uint64(100 + i), At: last.Add(time.Duration(i) * time.Second)})
	}
	if len(mine) != maxMoves || len(mine.Merge(make(CapacityMoves, 1000), last)) > maxMoves {
		t.Errorf("%d are remembered", len(mine))
	}
}
