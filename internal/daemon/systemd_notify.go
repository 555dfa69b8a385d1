package daemon

import (
	"context"
	"time"

	"pen/internal/host/systemd"
)

// sdNotifyEvery is how often the status for systemd is updated while the role stays the same. It
// also names the quorum and the holder, and a message that found no room has to be repeated.
const sdNotifyEvery = time.Second

// runSDNotify keeps systemd informed until ctx ends. The first message is READY, since everything
// is open and running. A node that still waits for its peers is ready too, or starting the nodes
// one after the other would hang.
func (d *daemon) runSDNotify(ctx context.Context) error {
	if d.sdNotifier == nil {
		return nil
	}
	d.awaitOwnership(ctx) // until then the old process is the main one
	look := time.NewTicker(sdNotifyEvery)
	defer look.Stop()
	for {
		d.sdNotifier.SetStatus(d.commands.StatusLine())
		select {
		case <-ctx.Done():
			return nil
		case <-d.sdUpdate:
		case <-look.C:
		}
	}
}

// reloading tells systemd that a reload has begun; done tells it that the reload has ended.
func (d *daemon) reloading() (done func()) {
	d.sdNotifier.SetPhase(systemd.PhaseReloading, "reading the settings again")
	return func() { d.sdNotifier.SetPhase(systemd.PhaseReady, d.commands.StatusLine()) }
}
