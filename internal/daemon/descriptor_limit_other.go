//go:build !unix

package daemon

import (
	"math"
)

// raiseFileLimit has nothing to raise here.
func raiseFileLimit(int) (files, error) { return math.MaxInt, nil }
