//go:build !linux

package vip

import "errors"

// HasDefaultRoute needs Linux.
func HasDefaultRoute(bool) (bool, error) { return false, errors.ErrUnsupported }
