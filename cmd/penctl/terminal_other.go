//go:build !linux

package main

import (
	"io"
	"os"
)

// terminalSize assumes 80x24 for a terminal.
func terminalSize(w io.Writer) (s screen) {
	if isTerminal(w) {
		s = screen{80, 24}
	}
	return s
}

// unbufferKeys reports false: single keys are read only on Linux.
func unbufferKeys(*os.File) (restore func(), ok bool) { return nil, false }
