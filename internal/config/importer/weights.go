package importer

import "slices"

// noWeight is the weight of a server for which the source gives none. It counts as 1.
const noWeight = -1

// differ reports whether servers have different weights.
func differ(servers []*server) bool {
	weight := func(v *server) int { return max(v.weight, -v.weight) }
	return slices.ContainsFunc(servers, func(v *server) bool { return weight(v) != weight(servers[0]) })
}

// weigh gives every server a weight if on is set. Otherwise it removes all weights, and drains the
// servers that had weight 0.
func weigh(servers []*server, on bool) {
	for _, v := range servers {
		switch {
		case !on:
			v.drained = v.weight == 0
			v.weight = noWeight
		case v.weight == noWeight:
			v.weight = 1
		}
	}
}
