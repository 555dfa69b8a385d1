package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster/internal/election"
)

// TestAWitnessGivesTheAddressToWhoAnswers: when it is elected it may still take a node that is cut
// off for the best one.
func TestAWitnessGivesTheAddressToWhoAnswers(t *testing.T) {
	const never = time.Hour
	all, some := election.Capacity{All: true}, election.Capacity{Addresses: 1}
	for _, c := range []struct {
		name        string
		best, other time.Duration // until they are ready
		capacity    Capacity      // of the other
		leads       time.Duration
		want        string
		after       time.Duration
	}{
		{"both answer", 0, 0, all, never, "best", 0},
		{"the best one answers a moment later", 5 * ms, 0, all, never, "best", 5 * ms},
		{"the best one is cut off", never, 0, all, never, "other", 25 * ms},
		{"the other one is the first to come back", never, 60 * ms, all, never, "other", 60 * ms},
		{"there is only the best one, and it comes back", 120 * ms, never, all, never, "best", 120 * ms},
		{"the other one can hold less", never, 0, some, never, "other", 200 * ms},
		{"nobody answers", never, never, all, never, "", 200 * ms},
		{"another leads", never, never, all, 50 * ms, "", 50 * ms},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				w := successorWait{
					preferBestFor: 25 * ms, timeout: 200 * ms,
					leads:   func() bool { return time.Since(began) < c.leads },
					isReady: func(string) bool { return time.Since(began) >= c.best },
					other: func() election.Candidate {
						if time.Since(began) < c.other {
							return election.Candidate{}
						}
						return election.Candidate{ID: "other", Capacity: c.capacity}
					},
				}
				got := w.run(t.Context(), election.Candidate{ID: "best", Capacity: all})
				if took := time.Since(began); got != c.want || took != c.after {
					t.Errorf("got %q after %v, want %q after %v", got, took, c.want, c.after)
				}
			})
		})
	}
}
