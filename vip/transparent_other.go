//go:build !linux

package vip

import "errors"

// CheckTransparent returns nil: the check applies only to Linux.
func CheckTransparent() error { return nil }

// HasLocalRoute returns errors.ErrUnsupported.
func HasLocalRoute(bool) (bool, error) { return false, errors.ErrUnsupported }

// TransparentGaps returns errors.ErrUnsupported.
func TransparentGaps(bool) (icmp, fragments bool, err error) {
	return false, false, errors.ErrUnsupported
}
