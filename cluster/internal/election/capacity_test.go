package election

import (
	"testing"
	"time"
)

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

func TestAnEarlierMoveThatIsReportedLateLengthensTheCooldown(t *testing.T) {
	now := time.Now()
	moves := CapacityMoves{{Term: 5, At: now}}.Merge(CapacityMoves{{Term: 4, AgoMS: 600_000}}, now)
	expect(t, "cooldown", moves.CooldownEnd().Sub(now), 2*time.Minute)
}
