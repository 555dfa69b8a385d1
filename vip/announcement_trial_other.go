//go:build !linux

package vip

import (
	"errors"
	"net/netip"
)

// TryAnnouncing returns errors.ErrUnsupported.
func TryAnnouncing([]Address) ([]Announced, error) { return nil, errors.ErrUnsupported }

// An AnnouncementCounter can not exist on this system.
type AnnouncementCounter struct{}

// CountAnnouncements returns errors.ErrUnsupported.
func CountAnnouncements([]Address) (*AnnouncementCounter, error) { return nil, errors.ErrUnsupported }

// Heard returns nil.
func (*AnnouncementCounter) Heard() map[netip.Addr]int { return nil }

// Close does nothing.
func (*AnnouncementCounter) Close() {}

// Probes returns 0.
func (*AnnouncementCounter) Probes() int { return 0 }

// TryProbing returns errors.ErrUnsupported.
func TryProbing([]Address) (int, error) { return 0, errors.ErrUnsupported }
