//go:build !linux

package main

import (
	"errors"
	"fmt"
)

func runWithPauses([]string) error {
	return fmt.Errorf("pause needs Linux: %w", errors.ErrUnsupported)
}
