//go:build linux

package lab

import (
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// BackFault is what separates a node from the servers' network, and from nothing else.
type BackFault uint8

// The faults.
const (
	Switched BackFault = iota // the interface is switched off: who connects is told at once
	Unwired                   // the cable is pulled: the interface has no carrier
	Lost                      // the switch passes nothing on, and the node sees nothing of it
)

func (f BackFault) String() string {
	return [...]string{"interface off", "no carrier", "frames lost"}[f]
}

// BackDown separates the node from the servers.
func (n *Node) BackDown(f BackFault) error {
	switch f {
	case Switched:
		return n.cell.do(func() error { return setUp("eth1", false) })
	case Unwired:
		return n.lab.sw.do(func() error { return setUp(n.backPort(), false) })
	}
	return n.lab.sw.do(func() error { return setPort("back", n.backPort(), unix.SIOCBRDELIF) })
}

// BackUp ends it.
func (n *Node) BackUp(f BackFault) error {
	switch f {
	case Switched:
		return n.cell.do(func() error { return setUp("eth1", true) })
	case Unwired:
		return n.lab.sw.do(func() error { return setUp(n.backPort(), true) })
	}
	return n.lab.sw.do(func() error { return setPort("back", n.backPort(), unix.SIOCBRADDIF) })
}

// ReachesServers reports whether the node can connect to every server at once. After BackUp that
// may take a second: the kernel repeats an unanswered ARP request no sooner.
func (n *Node) ReachesServers() bool {
	return n.cell.do(func() error {
		for _, s := range n.lab.Servers {
			c, err := net.DialTimeout("tcp4", netip.AddrPortFrom(s.Addr, Port).String(), 100*time.Millisecond)
			if err != nil {
				return err
			}
			c.Close()
		}
		return nil
	}) == nil
}
