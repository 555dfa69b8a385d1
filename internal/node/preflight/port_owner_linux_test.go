package preflight

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
)

func TestTheSamePortOnAnotherAddressIsNotInTheWay(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	port := l.Addr().(*net.TCPAddr).AddrPort().Port()
	own := listeningSockets(netip.MustParseAddr("127.0.0.2"), map[uint16]bool{port: true})
	if len(own) != 1 {
		t.Fatalf("got %v, want the listener", own)
	}
	for addr, want := range map[string]bool{"0.0.0.0": true, "::": true, "127.0.0.3": false, "::1": false} {
		for socket := range own {
			if _, got := listeningSockets(netip.MustParseAddr(addr), map[uint16]bool{port: true})[socket]; got != want {
				t.Errorf("in the way of %s: %t, want %t", addr, got, want)
			}
		}
	}
	first := netip.MustParseAddrPort("127.0.0.2:1")
	if err := PortOwner(first, 2, port, 3); err == nil || !strings.Contains(err.Error(), fmt.Sprint("has port ", port)) {
		t.Errorf("a further port is taken: got %v", err)
	}
	if err := PortOwner(first, 2, 3); err != nil {
		t.Errorf("no port is taken: got %v", err)
	}
}
