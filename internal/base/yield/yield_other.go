//go:build !linux

package yield

import "runtime"

func CPU() { runtime.Gosched() }
