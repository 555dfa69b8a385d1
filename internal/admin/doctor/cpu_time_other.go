//go:build !linux

package doctor

import "time"

// cpuTime calls run and returns the elapsed time as an estimate of its CPU time.
func cpuTime(run func()) time.Duration {
	start := time.Now()
	run()
	return time.Since(start)
}
