//go:build !linux

package daemon

import (
	"context"
	"errors"
	"fmt"
)

func (d *daemon) canRestart() error {
	return fmt.Errorf("upgrade: %w on this system: move the address with `cluster transfer`, then restart pen", errors.ErrUnsupported)
}

func (d *daemon) canExec() bool                      { return false }
func (d *daemon) checkProgram(context.Context) error { return nil }
func (d *daemon) becomeNewProgram() error            { return errors.ErrUnsupported }
