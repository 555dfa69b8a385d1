//go:build !linux

package main

import "io"

// terminalSize assumes 80x24 for a terminal.
func terminalSize(w io.Writer) (s screen) {
	if isTerminal(w) {
		s = screen{80, 24}
	}
	return s
}
