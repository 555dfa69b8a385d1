package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/term"

	"pen/internal/admin/firststart"
	"pen/internal/daemon"
)

// initialize writes the first configuration file. It prompts only if standard input is a terminal.
func initialize(ctx context.Context, args []string) int {
	var in io.Reader
	if term.IsTerminal(int(os.Stdin.Fd())) {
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
