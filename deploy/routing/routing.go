// Package routing has the sample files for routing daemons, so that tests and benchmarks run the
// ones that are shipped.
package routing

import _ "embed" // for the files

// The files: for a node with BIRD, FRR 8 or FRR 10, for a router with BIRD, and the script for `track`.
var (
	//go:embed bird.conf
	BIRD string
	//go:embed frr.conf
	FRR string
	//go:embed frr10.conf
	FRR10 string
	//go:embed router.conf
	Router string
	//go:embed bgp-session
	BGPSession string
)
