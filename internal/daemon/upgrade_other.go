//go:build !linux

package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"

	"pen/internal/admin/control"
	"pen/internal/config"
	"pen/proxy"
	"pen/state/standalone"
)

// Takeover needs descriptor passing, which is implemented for Linux only. Here pen must be
// restarted.

type (
	predecessor struct{}
	successor   struct{}
)

func programFile() string { return "" }

func (standaloneNode) upgrade(context.Context, string) (string, error) {
	return "", fmt.Errorf("upgrade: %w on this system: restart pen", errors.ErrUnsupported)
}

func startedByPredecessor() *predecessor { return nil }

func findPredecessor(_ context.Context, _ *predecessor, address string) (*predecessor, error) {
	if address == "" {
		return nil, nil
	}
	return nil, fmt.Errorf("takeover: %w on this system", errors.ErrUnsupported)
}

func (*predecessor) refuse(error)                                              {}
func (*predecessor) inherit(*proxy.Options)                                    {}
func (*predecessor) controlSockets() control.Sockets                           { return nil }
func (*predecessor) metricsSockets() control.Sockets                           { return nil }
func (*predecessor) webSockets() control.Sockets                               { return nil }
func (d *daemon) reopenPredecessorLogs()                                       {}
func (d *daemon) predecessorConns() (int64, bool)                              { return 0, false }
func (d *daemon) awaitTurn() error                                             { return nil }
func (d *daemon) runAsSuccessor(context.Context) error                         { return nil }
func (d *daemon) awaitOwnership(context.Context)                               {}
func (d *daemon) serveRemainingConns(context.Context, context.CancelFunc) bool { return false }

func (d *daemon) openStore(local *config.Local) (*standalone.Store, error) {
	return standalone.Open(local.DataDir, d.log)
}

func (d *daemon) takeoverHandler() func(context.Context, control.Peer, *net.UnixConn) { return nil }

func (d *daemon) removePidFile() { d.pid.remove() }
