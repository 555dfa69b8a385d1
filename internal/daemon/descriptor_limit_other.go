//go:build !unix

package daemon

import (
	"math"
)

// raiseFiles has nothing to raise here.
func raiseFiles(int) (files, error) { return math.MaxInt, nil }
