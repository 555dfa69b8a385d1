//go:build !linux || portable

package sock

import "time"

// Withhold reports false: package net cannot stop what it has written.
func Withhold(FD) bool { return false }

// Release does nothing.
func Release(FD) {}

// Unheard returns 0: only the kernel knows.
func Unheard(FD) time.Duration { return 0 }
