//go:build !unix

package program

import "os/exec"

// executable is for systems with modes.
func executable(string) error { return nil }

// group has no groups to use here: the program itself is killed.
func group(*exec.Cmd) {}
