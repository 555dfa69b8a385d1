//go:build !unix

// Package background is for systems with Unix processes.
package background

import (
	"context"
	"errors"
	"fmt"
	"os"
)

// Start can not do it here.
func Start(context.Context) error {
	return fmt.Errorf("run in the background: %w here; use -f, or install a service with -i NAME", errors.ErrUnsupported)
}

// Parent reports to stderr: nobody waits.
type Parent struct{}

// NewParent finds nobody.
func NewParent() (*Parent, error) { return &Parent{}, nil }

// Waits reports whether a parent waits.
func (*Parent) Waits() bool { return false }

// Ready has nobody to let go.
func (*Parent) Ready() error { return nil }

// Fail reports the error that ends the process.
func (*Parent) Fail(err error) { fmt.Fprintln(os.Stderr, err) }
