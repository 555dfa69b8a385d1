package rig

import "math/rand/v2"

// Seeds returns the seeds of a generated test: n in a row, at least one, from first or, if that is 0,
// from a random one. If both are 0, it returns fixed.
func Seeds(fixed []uint64, first uint64, n int) (all []uint64) {
	switch {
	case first == 0 && n == 0:
		return fixed
	case first == 0:
		first = 1 + rand.Uint64N(1e9)
	}
	for i := range max(n, 1) {
		all = append(all, first+uint64(i))
	}
	return all
}
