//go:build !linux

package durable

// Space is not known on this system.
func Space(string) (free, size uint64, ok bool) { return 0, 0, false }
