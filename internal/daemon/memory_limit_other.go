//go:build !linux

package daemon

// memoryLimit returns 0, unknown, on this system.
func memoryLimit() int64 { return 0 }
