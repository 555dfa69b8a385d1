//go:build !linux

package vip

import (
	"errors"
	"net/netip"
)

// Locate returns errors.ErrUnsupported.
func (*VIP) Locate([]netip.Addr) (own []netip.Prefix, behind []netip.Addr, err error) {
	return nil, nil, errors.ErrUnsupported
}

// OnLoopback returns nil.
func OnLoopback([]Address) []netip.Addr { return nil }
