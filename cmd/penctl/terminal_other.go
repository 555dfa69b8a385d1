//go:build !linux

package main

import "os"

// unbufferKeys reports false: single keys are read only on Linux.
func unbufferKeys(*os.File) (restore func(), ok bool) { return nil, false }
