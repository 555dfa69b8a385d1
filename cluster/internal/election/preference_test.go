package election

import "testing"

// TestWhoHoldsTheAddresses: they are with the node that can hold most, and leave it
// only for one that can hold more.
func TestWhoHoldsTheAddresses(t *testing.T) {
	all, uncounted := Capacity{All: true, Addresses: 2}, Capacity{All: true}
	one, none := Capacity{Addresses: 1}, Capacity{}
	for _, c := range []struct {
		name string
		s    TransferCriteria
		to   Capacity
		want bool
	}{
		{"both can hold all", TransferCriteria{Own: all}, all, false},
		{"another node can, too", TransferCriteria{Own: all}, uncounted, false},
		{"and the other way round", TransferCriteria{Own: uncounted}, all, false},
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
		{"drained lately, and the other can hold more", TransferCriteria{Own: one, MustMove: true, InCooldown: true}, all, true},
		{"drained, and nothing anywhere", TransferCriteria{MustMove: true}, none, false},
		{"all is more, whatever the number", TransferCriteria{Own: one}, uncounted, true},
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
