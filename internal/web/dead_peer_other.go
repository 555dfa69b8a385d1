//go:build !linux

package web

import "syscall"

// dropVanished does nothing here: a dead peer is detected when the send buffer is full and a write
// times out.
func dropVanished(syscall.Conn) {}
