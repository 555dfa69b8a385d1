//go:build !linux

package kernelpath

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"pen/internal/base/inet"
)

// A Path exists only on Linux, where its methods are described.
type Path struct{}

// Load returns errors.ErrUnsupported.
func Load(int) (*Path, error) {
	return nil, fmt.Errorf("load the eBPF programs, which needs Linux: %w", errors.ErrUnsupported)
}

// Close does nothing.
func (*Path) Close() error { return nil }

// Programs returns invalid descriptors.
func (*Path) Programs() (ingress, egress int) { return -1, -1 }

// SetDeadline does nothing.
func (*Path) SetDeadline(time.Duration) {}

// Inherit does nothing.
func (*Path) Inherit() {}

// SetInterfaces does nothing.
func (*Path) SetInterfaces(map[netip.Addr]int) {}

// Verify returns errors.ErrUnsupported.
func (*Path) Verify() error { return errors.ErrUnsupported }

// Len returns 0.
func (*Path) Len() int { return 0 }

// Install returns errors.ErrUnsupported.
func (*Path) Install(...*Joined) error { return errors.ErrUnsupported }

// Remove does nothing.
func (*Path) Remove(...*Joined) {}

// Read returns ErrUnknown.
func (*Path) Read(*Joined) (Status, error) { return Status{}, ErrUnknown }

// Check returns ErrUnknown.
func (*Path) Check(*Joined) (Status, error) { return Status{}, ErrUnknown }

// Probe returns ErrUnknown.
func (*Path) Probe(*Joined, Side) error { return ErrUnknown }

// Resync returns ErrUnknown.
func (*Path) Resync(*Joined) error { return ErrUnknown }

// Reset returns ErrUnknown.
func (*Path) Reset(*Joined) error { return ErrUnknown }

// Challenge returns errors.ErrUnsupported.
func (*Path) Challenge(inet.Flow, Side) error { return errors.ErrUnsupported }

// Ended returns errors.ErrUnsupported.
func (*Path) Ended(context.Context, func(inet.Flow)) error { return errors.ErrUnsupported }

// A Promotion exists only on Linux.
type Promotion struct{}

// Promote returns nil: without a Path, nobody calls it.
func (*Path) Promote(_, _ int) *Promotion { return nil }

// Step does nothing.
func (*Promotion) Step(time.Time, [2]int) Outcome { return Outcome{} }

// Err returns nil.
func (*Promotion) Err() error { return nil }

// Abort does nothing.
func (*Promotion) Abort() {}

// SegmentSize returns 0.
func SegmentSize(int) int { return 0 }
