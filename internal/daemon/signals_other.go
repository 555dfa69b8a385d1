//go:build !unix

package daemon

import (
	"context"
	"os"
)

// catchSignals catches nothing: this system does not have these signals.
func catchSignals() (heard <-chan os.Signal, end func()) { return nil, func() {} }

// signals has nothing to wait for.
func (d *daemon) signals(ctx context.Context) error {
	<-ctx.Done()
	return nil
}
