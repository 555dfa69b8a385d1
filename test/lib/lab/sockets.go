//go:build linux

package lab

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
)

// Peers returns the remote ends of the node's TCP sockets on VIP and VIP6, except those in
// TIME_WAIT. A connection that the node carries without a socket is not among them.
func (n *Node) Peers(ctx context.Context) ([]netip.AddrPort, error) {
	text, err := n.Run(ctx, "ss", "-Htn", "state", "connected", "exclude", "time-wait")
	if err != nil {
		return nil, err
	}
	var peers []netip.AddrPort
	for line := range strings.Lines(text) {
		fields := strings.Fields(line) // state, two queues, local, remote
		if len(fields) < 5 {
			return nil, fmt.Errorf("ss on %s printed %q", n.Name, line)
		}
		if local := ssAddress(fields[3]).Addr(); local == VIP || local == VIP6 {
			peers = append(peers, ssAddress(fields[4]))
		}
	}
	return peers, nil
}

// ssAddress reads an address as ss prints it. One with an interface is not valid.
func ssAddress(text string) netip.AddrPort {
	a, _ := netip.ParseAddrPort(text)
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port())
}
