//go:build !linux

package rawconn

import "syscall"

// Control is the type of a net.Dialer's Control.
type Control = func(network, address string, raw syscall.RawConn) error

// CanWithholdAck says whether WithholdAck has an effect.
const CanWithholdAck = false

// WithholdAck changes nothing outside Linux.
func WithholdAck(prepare Control) Control { return prepare }
