package preflight

import (
	"net"
	"net/netip"
	"slices"
	"testing"
)

func TestTheSamePortOnAnotherAddressIsNotInTheWay(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	port := l.Addr().(*net.TCPAddr).AddrPort().Port()
	own := listeningSockets(netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), port))
	if len(own) != 1 {
		t.Fatalf("got %v, want the listener", own)
	}
	for addr, want := range map[string]bool{"0.0.0.0": true, "::": true, "127.0.0.3": false, "::1": false} {
		if got := slices.Contains(listeningSockets(netip.AddrPortFrom(netip.MustParseAddr(addr), port)), own[0]); got != want {
			t.Errorf("in the way of %s: %t, want %t", addr, got, want)
		}
	}
}
