//go:build unix

package daemon

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"pen/internal/base/notice"
	"pen/internal/config"
)

// catchSignals catches HUP, USR1 and USR2 until end is called. It must run before anything is
// opened: an uncaught signal ends the process, and a script may send one as soon as it sees a port
// open. main handles TERM and INT by ending the context.
func catchSignals() (heard <-chan os.Signal, end func()) {
	c := make(chan os.Signal, 4)
	signal.Notify(c, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2)
	return c, func() { signal.Stop(c) }
}

// signals acts on signals until ctx ends.
func (d *daemon) signals(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case s := <-d.signalCh:
			d.signal(ctx, s)
		}
	}
}

func (d *daemon) signal(ctx context.Context, s os.Signal) {
	switch s {
	case syscall.SIGHUP:
		done := d.reloading()
		if err := d.ReopenLogs(ctx); err != nil {
			d.log.Error("a log is not opened again; the one before stays", "err", err)
		}
		ctx, notices := notice.Collect(ctx)
		before := d.state.View()
		_, err := d.Reload(ctx, "SIGHUP", false)
		secrets := append(config.SecretsOf(before), config.SecretsOf(d.state.View())...)
		secrets = append(secrets, d.file.textSecrets()...)
		if err != nil {
			d.log.Error("settings not read again; nothing was changed", "err", secrets.HideError(err))
		}
		notice.Log(d.log.With("by", "SIGHUP"), notices.Take(), secrets.Filter())
		done()
	case syscall.SIGUSR1:
		d.commands.ReportStatus(ctx)
	case syscall.SIGUSR2:
		// As the original: stop at once and leave a core file, where the system
		// keeps any. Go adds the stacks.
		setCrashMode(true)
		_ = syscall.Kill(os.Getpid(), syscall.SIGABRT)
	}
}
