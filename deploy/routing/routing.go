// Package routing has the sample files for routing daemons, so that tests and benchmarks run the
// ones that are shipped.
package routing

import _ "embed" // for the files

// The files: for a node with BIRD, for a node with FRR, and for a router with BIRD.
var (
	//go:embed bird.conf
	BIRD string
	//go:embed frr.conf
	FRR string
	//go:embed router.conf
	Router string
)
