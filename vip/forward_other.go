//go:build !linux

package vip

import (
	"context"
	"errors"

	"pen/internal/base/inet"
)

// Sockets returns errors.ErrUnsupported.
func (*VIP) Sockets() ([]Socket, error) { return nil, errors.ErrUnsupported }

// Endpoints returns errors.ErrUnsupported.
func (*VIP) Endpoints() ([]Endpoint, error) { return nil, errors.ErrUnsupported }

// CanForwardTo returns errors.ErrUnsupported.
func (*VIP) CanForwardTo(context.Context, []Endpoint) error { return errors.ErrUnsupported }

// Forward returns errors.ErrUnsupported.
func (*VIP) Forward(string, []Endpoint, []inet.Flow, []inet.Flow) error { return errors.ErrUnsupported }

// StopForwarding does nothing.
func (*VIP) StopForwarding(string) error { return nil }

// Settle returns errors.ErrUnsupported.
func (*VIP) Settle(string, []Port, []inet.Flow) error { return errors.ErrUnsupported }

// EndSettling does nothing.
func (*VIP) EndSettling() error { return nil }
