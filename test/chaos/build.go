//go:build linux

package main

import (
	"context"
	"os"

	"pen/test/lib/lab"
)

// build makes the programs that are played with, whose clocks the lab can set. The
// caller removes the directory.
func build(ctx context.Context) (bin string, err error) {
	bin, err = os.MkdirTemp("", "pen-chaos-bin-")
	if err != nil {
		return "", err
	}
	if err := os.Chmod(bin, 0o755); err != nil {
		return bin, err
	}
	return bin, lab.BuildWithClock(ctx, "-buildvcs=auto", "-o", bin, "pen/cmd/pen", "pen/cmd/penctl")
}
