//go:build !linux

package vip

import (
	"errors"
	"net/netip"

	"pen/internal/base/inet"
)

// SetKernelPath does nothing.
func (*VIP) SetKernelPath(*KernelPath) {}

// InterfaceIndex returns 0.
func (*VIP) InterfaceIndex(netip.Addr) int { return 0 }

// Track does nothing.
func (*VIP) Track(_, _ []inet.Flow) {}

// Untrack does nothing.
func (*VIP) Untrack(...inet.Flow) {}

// InspectKernelPath returns errors.ErrUnsupported.
func InspectKernelPath(Config) ([]InterfaceReport, error) { return nil, errors.ErrUnsupported }
