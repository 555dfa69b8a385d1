//go:build !linux

package program

import "os/exec"

func startIsolated(cmd *exec.Cmd) error { return cmd.Start() }

func endWithParent(*exec.Cmd) {}
