//go:build !linux

package control

import "net"

// credentials is not implemented on this system.
func credentials(net.Conn) (uid, pid int) { return -1, -1 }
