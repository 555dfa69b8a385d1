package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"pen/internal/admin/firststart"
	"pen/internal/daemon"
)

// initialize writes the first configuration file. It prompts only if standard input is a terminal.
func initialize(ctx context.Context, args []string) int {
	var in io.Reader
	if isTerminal(os.Stdin) {
		in = os.Stdin
	}
	err := firststart.Run(ctx, firststart.Config{Args: args, In: in, Out: os.Stdout, Check: daemon.Check})
	if err == nil {
		return ok
	}
	fmt.Fprintln(os.Stderr, "init:", err)
	if errors.Is(err, firststart.ErrMissing) {
		return misuse
	}
	return failed
}

// isTerminal reports whether f is a character device other than the null device.
func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}
