//go:build !linux

package web

import "syscall"

// setDeadPeerTimeout does nothing here: a dead peer is detected when the send buffer is full and a
// write times out.
func setDeadPeerTimeout(syscall.Conn) {}
