//go:build go1.28

package chainlimit

// isReviewed is false, since the source of this release of Go has not been read.
const isReviewed = false
