package proxy

import (
	"context"
	"net"
	"net/netip"
	"time"

	"pen/proxy/internal/sock"
)

// NativeSockets reports whether the event loops use Linux's system calls, and so cannot use a
// Network. The build tag "portable" makes it false.
const NativeSockets = sock.Native

type (
	// Network stands in for the system's TCP and UDP.
	Network = sock.Network
	// UDPConn is a UDP socket of a Network.
	UDPConn = sock.UDPConn
)

// dialOn is net.Dialer.DialContext on n.
func dialOn(ctx context.Context, n Network, timeout time.Duration, protocol string, from netip.AddrPort, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	switch {
	case err != nil:
		return nil, err
	case protocol == "udp":
		return n.OpenUDP(from, to)
	case timeout > 0:
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return n.Dial(ctx, from.Addr(), to)
}
