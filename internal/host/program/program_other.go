//go:build !unix

package program

import (
	"errors"
	"os/exec"
)

// executable is for systems with modes.
func executable(string) error { return nil }

// group has no groups to use here: the program itself is killed.
func group(*exec.Cmd) {}

func setIDs(cmd *exec.Cmd, _ uint32, _ []uint32) { cmd.Err = errors.ErrUnsupported }
