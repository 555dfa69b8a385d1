//go:build linux

package lab

import (
	"context"
	"fmt"
	"net"
	"net/netip"
)

// Host is any machine of a lab, for tests that build a network of their own around the nodes.
type Host struct{ cell *cell }

// Host returns the node's machine.
func (n *Node) Host() Host { return Host{n.cell} }

// ClientHost returns the clients' machine.
func (l *Lab) ClientHost() Host { return Host{l.clients} }

// ServerHost returns the servers' machine.
func (l *Lab) ServerHost() Host { return Host{l.web} }

// SwitchHost returns the switch, with the bridges "front" and "back".
func (l *Lab) SwitchHost() Host { return Host{l.sw} }

// SwitchPorts returns the names of the node's ports on the switch.
func (n *Node) SwitchPorts() (front, back string) { return n.port(), n.backPort() }

// AddClsact prepares the node for `survive`, as the manual advises. Linux drops outgoing frames while
// it adds this qdisc. If pen added it, the first ARP request for a server could be among them, and the
// holder would give up the address.
func (n *Node) AddClsact() error {
	return n.Host().Feed("qdisc add dev eth0 clsact\nqdisc add dev eth1 clsact", "tc", "-batch", "-")
}

// AddHost makes a machine without addresses. A cable leads from its eth0 to an interface of the
// gateway, which is named after the new machine.
func (l *Lab) AddHost(name string, gateway Host) (Host, error) {
	c, err := l.addCell(name)
	if err != nil {
		return Host{}, err
	}
	l.added = append(l.added, c)
	if err := c.do(setSysctls); err != nil {
		return Host{}, err
	}
	if err := gateway.IP(fmt.Sprintf("link add %s up type veth peer name eth0 netns %s", name, c.name)); err != nil {
		return Host{}, err
	}
	return Host{c}, ip(c.name, "link set lo up\nlink set eth0 up")
}

// Do runs f on a thread of the machine, so that its sockets are there. f must not use the Host.
func (h Host) Do(f func() error) error { return h.cell.do(f) }

// Feed runs a program on the machine, with the lines as its input.
func (h Host) Feed(lines, name string, args ...string) error {
	return h.Do(func() error { return feed(lines, name, args...) })
}

// IP gives lines to iproute2.
func (h Host) IP(lines string) error { return h.Feed(lines, "ip", "-batch", "-") }

// Set writes a setting below /proc/sys/net.
func (h Host) Set(name, value string) error { return h.Do(func() error { return set(name, value) }) }

// Dial connects by "tcp" or "udp", from the address that the machine's routes choose.
func (h Host) Dial(ctx context.Context, network string, to netip.AddrPort) (net.Conn, error) {
	return h.cell.dial(ctx, network, netip.Addr{}, to)
}

// DialFrom is Dial from one of the machine's addresses.
func (h Host) DialFrom(ctx context.Context, network string, from netip.Addr, to netip.AddrPort) (net.Conn, error) {
	return h.cell.dial(ctx, network, from, to)
}
