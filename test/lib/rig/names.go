//go:build linux

package rig

import (
	"net"
	"testing"

	"pen/test/lib/names"
)

// NewNameServer answers on conn until the test ends, and closes it.
func NewNameServer(t testing.TB, conn net.PacketConn) *names.Server {
	s := names.Serve(conn)
	t.Cleanup(s.Close)
	return s
}
