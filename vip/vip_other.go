//go:build !linux

package vip

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"
)

// RemoveOrphanedRoutes finds nothing to remove.
func RemoveOrphanedRoutes() (int, error) { return 0, nil }

// RemoveLeftovers returns errors.ErrUnsupported: nothing can have been left.
func RemoveLeftovers(Config) (int, error) {
	return 0, fmt.Errorf("release a virtual address: %w", errors.ErrUnsupported)
}

// A VIP can not exist on this system.
type VIP struct{}

// Check returns errors.ErrUnsupported, or what is wrong with the addresses.
func Check(cfg Config) error {
	if err := cfg.validate(); err != nil {
		return err
	}
	return fmt.Errorf("hold a virtual address: %w", errors.ErrUnsupported)
}

// CheckGateway returns nil: no gateway is used on this system.
func CheckGateway(Config, Gateway) error { return nil }

// GatewayLinks returns errors.ErrUnsupported.
func GatewayLinks(Config, Gateway) ([]string, error) { return nil, errors.ErrUnsupported }

// New returns what Check returns.
func New(cfg Config) (*VIP, error) { return nil, Check(cfg) }

// Run returns errors.ErrUnsupported.
func (*VIP) Run(context.Context) error { return errors.ErrUnsupported }

// SetAddresses returns errors.ErrUnsupported.
func (*VIP) SetAddresses([]Address) error { return errors.ErrUnsupported }

// SetFenceTimeout does nothing.
func (*VIP) SetFenceTimeout(time.Duration) {}

// RenewFence does nothing.
func (*VIP) RenewFence(context.Context) {}

// SetDesired does nothing.
func (*VIP) SetDesired(Desired) {}

// DropPorts does nothing.
func (*VIP) DropPorts([]Port) {}

// Allowed returns false, false.
func (*VIP) Allowed() (packets, answers bool) { return false, false }

// Announce does nothing.
func (*VIP) Announce() {}

// State returns that nothing is held.
func (*VIP) State() State { return State{Clear: true, Err: errors.ErrUnsupported} }

// Changed returns a channel that is never closed.
func (*VIP) Changed() <-chan struct{} { return nil }

// GuardConns closes the connections.
func (*VIP) GuardConns(conns []*os.File, _ func(term uint64) []byte) {
	for _, c := range conns {
		c.Close()
	}
}

// IsGuard returns false: there is no guard on this system.
func IsGuard() bool { return false }

// RunGuard returns 1.
func RunGuard() int { return 1 }

// A NetworkWatch can not exist on this system.
type NetworkWatch struct{}

// NewNetworkWatch returns nil.
func (*VIP) NewNetworkWatch(Gateway, netip.Addr) *NetworkWatch { return nil }

// OnSeparateLink returns false.
func (*VIP) OnSeparateLink(netip.Addr) bool { return false }

// SetTasks does nothing.
func (*NetworkWatch) SetTasks(ProbeTasks) {}

// Result returns the zero ProbeResult.
func (*NetworkWatch) Result() ProbeResult { return ProbeResult{} }

// HolderMissing returns "".
func (*NetworkWatch) HolderMissing() string { return "" }

// HolderAnswers returns true.
func (*NetworkWatch) HolderAnswers() bool { return true }

// Run returns when ctx ends.
func (*NetworkWatch) Run(ctx context.Context) { <-ctx.Done() }

// GatewayProblem is always empty.
func (*NetworkWatch) GatewayProblem() string { return "" }
