package daemon

import (
	"context"
	"time"

	"pen/internal/systemd"
)

// sdNotifyEvery is how often the service manager is told what has changed.
const sdNotifyEvery = time.Second

// runSDNotify keeps the service manager informed until ctx ends. The first word is
// that the service is ready: everything is open and runs. A node that waits for
// others is ready, too: who starts nodes one after the other would wait for ever.
func (d *daemon) runSDNotify(ctx context.Context) error {
	d.awaitOwnership(ctx) // until then another process is the service
	look := time.NewTicker(sdNotifyEvery)
	defer look.Stop()
	for {
		d.sdNotifier.SetStatus(d.commands.StatusLine())
		select {
		case <-ctx.Done():
			return nil
		case <-look.C:
		}
	}
}

// reloading tells that the file is read again. The function that it returns
// tells the end of it.
func (d *daemon) reloading() (done func()) {
	d.sdNotifier.SetPhase(systemd.PhaseReloading, "reading the settings again")
	return func() { d.sdNotifier.SetPhase(systemd.PhaseReady, d.commands.StatusLine()) }
}
