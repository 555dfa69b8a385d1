package balance

import (
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func weightedTurn(turn uint64, servers []Server) int {
	return Pick(Params{Method: WeightedRoundRobin, Turn: turn}, len(servers), func(i int) Server { return servers[i] })
}

func TestAnyCycleOfWeightedTurnsIsExact(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		servers := make([]Server, rapid.IntRange(1, 8).Draw(t, "servers"))
		got, want, cycle := make([]int, len(servers)), make([]int, len(servers)), 0
		scale := rapid.SampledFrom([]int{1, math.MaxInt32 / 50}).Draw(t, "scale")
		for i := range servers {
			weight, steps := rapid.IntRange(0, 50).Draw(t, "weight"), rapid.IntRange(1, Steps).Draw(t, "steps")
			servers[i] = Server{Usable: true, Skipped: rapid.Bool().Draw(t, "skipped"), Weight: weight * scale, WithheldSteps: Steps - steps}
			if !servers[i].Skipped {
				want[i] = weight * steps
				cycle += want[i]
			}
		}
		first := rapid.Uint64Max(math.MaxInt64).Draw(t, "first")
		for turn := range uint64(cycle) {
			got[weightedTurn(first+turn, servers)]++
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestWeightedTurnsAreInterleaved(t *testing.T) {
	for want, weights := range map[string][]int{
		"ABCABC":               {7, 7, 7},
		"ABBBBBBBBBABBBBBBBBB": {10, 90},
		"ABCBCBCBCBACBCBCBCBC": {10, 45, 45},
	} {
		var servers []Server
		for _, w := range weights {
			servers = append(servers, Server{Usable: true, Weight: w})
		}
		var got []byte
		for turn := range uint64(len(want)) {
			got = append(got, 'A'+byte(weightedTurn(turn, servers)))
		}
		if string(got) != want {
			t.Errorf("weights %v: got %s, want %s", weights, got, want)
		}
	}
}
