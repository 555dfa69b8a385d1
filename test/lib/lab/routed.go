//go:build linux

package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// In a routed lab each node has a subnet of its own, and the clients have another. A router
// connects them, and learns by BGP where VIP and VIP6 are. No frame passes from one subnet to
// another, so Watch, Discover and Partition are of no use there.

// routedNet returns the two subnets of that number: 0 is the clients', 1 is pen1's.
func routedNet(n int) (four, six netip.Prefix) {
	return netip.MustParsePrefix(fmt.Sprintf("10.1.%d.0/24", n)), netip.MustParsePrefix(fmt.Sprintf("2001:db8:%d::/64", n))
}

func routedBridge(n int) string { return fmt.Sprintf("net%d", n) }

// wireRouter moves the nodes and the clients from the front network to their subnets.
func (l *Lab) wireRouter() error {
	ports := []string{"client"}
	for _, n := range l.Nodes {
		ports = append(ports, n.port())
	}
	err := l.router.do(func() error {
		return errors.Join(set("ipv4/ip_forward", "1"), set("ipv6/conf/all/forwarding", "1"),
			// With the ports in the hash, one client's connections reach all nodes.
			set("ipv4/fib_multipath_hash_policy", "1"), set("ipv6/fib_multipath_hash_policy", "1"))
	})
	if err != nil {
		return err
	}
	for i, port := range ports {
		bridge, link := routedBridge(i), fmt.Sprintf("eth%d", i)
		lines := fmt.Sprintf("link add %s type bridge mcast_snooping 0\nlink set %[1]s up\nlink set %s master %[1]s\n%[3]s",
			bridge, port, cable("router"+link, bridge, l.router, link, 2, i))
		if err := ip(l.sw.name, lines); err != nil {
			return err
		}
		four, six := routedNet(i)
		if err := l.router.dual(link, up(link, host(four, 1))+fmt.Sprintf("addr add %s/64 dev %s nodad", host6(six, 1), link)); err != nil {
			return err
		}
	}
	return l.routeClients()
}

// routeClients connects the clients to the router.
func (l *Lab) routeClients() error {
	four, six := routedNet(0)
	if err := l.clients.do(func() error { return set("ipv6/ip_nonlocal_bind", "1") }); err != nil {
		return err
	}
	lines := fmt.Sprintf("addr flush dev eth0 to %s\n%s\nroute add local %s dev lo", front, uplink("eth0", 0, routerHost), clients6)
	if err := l.clients.dual("eth0", lines); err != nil {
		return err
	}
	return ip(l.router.name, fmt.Sprintf("route add %s via %s\nroute add %s via %s", clients, host(four, routerHost), clients6, host6(six, routerHost)))
}

// uplink returns the lines that make an interface the host of that number in a routed subnet.
func uplink(link string, subnet, n int) string {
	four, six := routedNet(subnet)
	return fmt.Sprintf("link set %s up\naddr replace %s/24 dev %[1]s\naddr replace %[3]s/64 dev %[1]s nodad\nroute replace default via %[4]s\nroute replace default via %[5]s",
		link, host(four, n), host6(six, n), host(four, 1), host6(six, 1))
}

// Isolate makes the router drop what passes between the node and the others. The node's BGP
// sessions and its way to the clients stay.
func (n *Node) Isolate() error { return n.isolation("add") }

// Rejoin ends Isolate.
func (n *Node) Rejoin() error { return n.isolation("del") }

func (n *Node) isolation(verb string) error {
	var lines []string
	for _, other := range n.lab.Nodes {
		if other != n {
			lines = append(lines, fmt.Sprintf("rule %s from %s to %s blackhole\nrule %[1]s from %[3]s to %[2]s blackhole", verb, n.Addr, other.Addr))
		}
	}
	return ip(n.lab.router.name, strings.Join(lines, "\n"))
}

// NextHops returns the nodes to which the router's kernel sends packets for an address.
func (l *Lab) NextHops(addr netip.Addr) (nodes []*Node, err error) {
	family := "-4"
	if addr.Is6() {
		family = "-6"
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	text, err := l.router.run(ctx, l.Dir, "ip", family, "route", "show", addr.String())
	for _, n := range l.Nodes {
		if strings.Contains(text, fmt.Sprintf(" dev eth%d ", n.number+1)) {
			nodes = append(nodes, n)
		}
	}
	return nodes, err
}
