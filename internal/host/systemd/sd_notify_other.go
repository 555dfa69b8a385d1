//go:build !unix

package systemd

import "log/slog"

// NewNotifier finds nobody: this system has no such service manager.
func NewNotifier(*slog.Logger) *Notifier { return nil }
