//go:build !linux

package web

import "syscall"

// dropVanished does nothing here: a browser that has vanished is found out when the kernel takes no more for it.
func dropVanished(syscall.Conn) {}
