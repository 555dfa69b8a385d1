package daemon

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// logStop lets a reader of the log tell an orderly end from a crash.
func (d *daemon) logStop(ctx context.Context) {
	why := context.Cause(ctx).Error() // names the signal
	if why == context.Canceled.Error() {
		why = "asked to"
	}
	d.log.Info("pen stops", "why", why)
}

// drain lets connections finish for as long as drain_timeout allows.
func (d *daemon) drain(ctx context.Context) {
	patience := time.Duration(d.state.View().Global.DrainTimeout) * time.Second
	if patience <= 0 {
		return
	}
	d.log.Info("draining", "at_most", patience)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	// A second signal ends the drain at once.
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	d.proxy.Drain(ctx)
}

// shutdown gives up the addresses, if this node holds them, before anything else stops. It
// transfers them to another node if one can take them.
func (m *member) shutdown(ctx context.Context) {
	m.stop()
	m.owner.Resign(ctx)
}
