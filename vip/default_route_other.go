//go:build !linux

package vip

import (
	"errors"
	"net/netip"
)

// HasDefaultRoute returns errors.ErrUnsupported.
func HasDefaultRoute(bool) (bool, error) { return false, errors.ErrUnsupported }

// IsDefaultRouter returns errors.ErrUnsupported.
func IsDefaultRouter(netip.Addr) (bool, error) { return false, errors.ErrUnsupported }
