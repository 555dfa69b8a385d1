package rig

import (
	"net"
	"testing"
)

// ReservedAddr returns an address on which another program can listen with SO_REUSEADDR. An
// accepted connection stays on the port, so the kernel gives it to nobody who asks for any port.
func ReservedAddr(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })
	return l.Addr().String()
}
