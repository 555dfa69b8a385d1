//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"pen/test/lab"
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
	std := filepath.Join(bin, "std")
	if err := os.Mkdir(std, 0o755); err != nil {
		return bin, err
	}
	overlay, err := lab.ClockOverlay(std)
	if err != nil {
		return bin, err
	}
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", overlay, "-buildvcs=auto", "-o", bin, "pen/cmd/pen", "pen/cmd/penctl")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return bin, fmt.Errorf("build the programs: %w\n%s", err, out)
	}
	return bin, nil
}
