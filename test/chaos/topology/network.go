//go:build linux

package topology

import (
	"errors"
	"fmt"
	"net/netip"

	"pen/test/lib/lab"
)

const (
	serverPort = 700
	firstPort  = 800 // of the services
)

// family has the formats of the addresses in one version of IP.
type family struct {
	front, back string // with the number of a host
	remote      string // with the numbers of a subnet and a host
	bits, flag  string
	forwarding  string
}

var (
	ipv4 = family{"10.0.0.%d", "10.0.1.%d", "10.2.%d.%d", "/24", "-4", "ipv4/ip_forward"}
	ipv6 = family{"fd00:0:0:a::%d", "fd00:0:0:b::%d", "fd00:0:2:%d::%d", "/64", "-6", "ipv6/conf/all/forwarding"}
)

// The numbers of hosts, as the lab has them.
const serverHost, virtualHost, firstNode, routerHost = 1, 10, 11, 100

func addr(format string, numbers ...any) netip.Addr {
	return netip.MustParseAddr(fmt.Sprintf(format, numbers...))
}

func (s stream) family() family {
	if s.ipv6 {
		return ipv6
	}
	return ipv4
}

func (t Topology) serverAddr(p place, f family) netip.Addr {
	switch p {
	case nodeFront:
		return addr(f.front, firstNode+t.serverNode)
	case nodeBack:
		return addr(f.back, firstNode+t.serverNode)
	}
	return addr(f.back, serverHost)
}

// network is a topology in a lab. The clients' machine is also the router.
type network struct {
	*lab.Lab
	Topology
	at       map[place]lab.Host
	families []family
}

// gateway returns the machine behind which a client has its own, if it has one.
func (n *network) gateway(p place) (lab.Host, bool) {
	if p == container {
		return n.at[program], true
	}
	return n.at[lan], p != lan && p != program
}

// build makes the machines and their firewalls.
func (n *network) build() (err error) {
	server := n.Nodes[n.serverNode].Host()
	n.at = map[place]lab.Host{lan: n.ClientHost(), program: n.Nodes[n.clientNode].Host(), machine: n.ServerHost(), nodeFront: server, nodeBack: server}
	var errs []error
	for _, p := range n.clients {
		if gateway, ok := n.gateway(p); ok {
			if n.at[p], err = n.AddHost("to-"+string(p), gateway); err != nil {
				return err
			}
			if p == nat || p == container {
				errs = append(errs, addChain(gateway, "nat", "postrouting", fmt.Sprintf(`iifname "to-%s" masquerade`, p)))
			}
		}
		if n.has(clientFirewall) && p != program {
			errs = append(errs, firewall(n.at[p], ""))
		}
	}
	if n.has(noICMP) {
		errs = append(errs, addChain(n.at[machine], "filter", "prerouting", "meta l4proto icmp drop; icmpv6 type 1-129 drop"))
	}
	if n.has(serverFirewall) {
		errs = append(errs, firewall(n.at[machine], fmt.Sprint(serverPort)))
	}
	for i := range n.Nodes {
		errs = append(errs, n.boot(i))
	}
	return errors.Join(errs...)
}

// boot gives a node what it loses in a power cut.
func (n *network) boot(node int) error {
	h := n.Nodes[node].Host()
	err := n.Nodes[node].AddClsact()
	if n.has(nodeFirewall) {
		err = errors.Join(err, firewall(h, fmt.Sprintf("7950, %d, %d, %d-%d", lab.Port, serverPort, firstPort, firstPort+ipv4Streams+ipv6Streams)))
	}
	for _, f := range n.families {
		err = errors.Join(err, f.addressNode(h, node))
	}
	return err
}

// firewall drops what is neither known to conntrack nor for one of the ports.
func firewall(h lab.Host, ports string) error {
	rules := "policy drop; iif lo accept; icmpv6 type { 135, 136 } accept; ct state established,related accept; ct state invalid drop"
	if ports != "" {
		rules += "; meta l4proto { tcp, udp } th dport { " + ports + " } accept"
	}
	return addChain(h, "filter", "input", rules)
}

func addChain(h lab.Host, kind, hook, rules string) error {
	err := h.Feed(fmt.Sprintf("table inet site { chain %s { type %s hook %[1]s priority 0; %[3]s; }; }", hook, kind, rules), "nft", "-f", "-")
	// A flow must not be forgotten while the test waits for another one.
	return errors.Join(err, h.Set("netfilter/nf_conntrack_udp_timeout", "120"))
}

// addFamily gives every machine its addresses and routes.
func (n *network) addFamily(f family) error {
	n.families = append(n.families, f)
	errs := []error{f.address(n.at[lan], "eth0", addr(f.front, routerHost), ""), f.address(n.at[machine], "eth0", addr(f.back, serverHost), "")}
	for i, node := range n.Nodes {
		errs = append(errs, f.addressNode(node.Host(), i))
	}
	for i, p := range n.clients {
		gateway, ok := n.gateway(p)
		if !ok {
			continue
		}
		near, far, routes := addr(f.remote, i, 1), addr(f.remote, i, 2), ""
		if p == tunnel { // neither end sees this MTU on its own interface
			routes = fmt.Sprintf("route add %s dev to-tunnel mtu lock 1400\nroute add default dev eth0 mtu lock 1400 table 7\nrule add iif to-tunnel table 7", far)
		}
		errs = append(errs, f.address(gateway, "to-"+string(p), near, routes), gateway.Set(f.forwarding, "1"),
			f.address(n.at[p], "eth0", far, "route add default via "+near.String()))
	}
	return errors.Join(errs...)
}

func (f family) addressNode(h lab.Host, node int) error {
	return errors.Join(f.address(h, "eth1", addr(f.back, firstNode+node), ""),
		f.address(h, "eth0", addr(f.front, firstNode+node), "route replace default via "+addr(f.front, routerHost).String()))
}

// address gives an interface an address, and the machine the routes.
func (f family) address(h lab.Host, link string, a netip.Addr, routes string) (err error) {
	if f == ipv6 {
		// Turning it off first brings the link-local address back after a power cut.
		conf := "ipv6/conf/" + link
		err = errors.Join(h.Set("ipv6/conf/lo/disable_ipv6", "0"), h.Set(conf+"/accept_dad", "0"), h.Set(conf+"/disable_ipv6", "1"), h.Set(conf+"/disable_ipv6", "0"))
	}
	return errors.Join(err, h.Feed(fmt.Sprintf("addr replace %s%s dev %s nodad\n%s", a, f.bits, link, routes), "ip", f.flag, "-batch", "-"))
}
