//go:build !linux

package daemon

// memoryLimit would be how many bytes this process may have.
func memoryLimit() int64 { return 0 }
