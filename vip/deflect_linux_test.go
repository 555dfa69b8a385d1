package vip

import (
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// asClient returns a lab whose connections come from the node's namespace.
func (h *host) asClient() *lab { return &lab{t: h.t, ns: h.ns} }

// connectFrom opens connections from each client to each address, which this service must get.
func (s service) connectFrom(addrs []netip.Addr, clients ...*host) (all []pair) {
	for _, c := range clients {
		all = append(all, service{&host{t: c.t, lab: c.asClient()}, s.Listener}.connectAll(addrs)...)
	}
	return all
}

// masqueraded returns a host behind h, which masquerades it, filters by reverse path, and admits no
// packet that is invalid for conntrack or has a mark.
func (h *host) masqueraded() *host {
	k := h.lab.host(99)
	k.run("ip", "link", "delete", "eth0")
	h.run("nft", `table inet host {
		chain out { type nat hook postrouting priority 100; iifname dock masquerade; }
		chain through { type filter hook forward priority 0; ct state invalid drop; }
		chain in { type filter hook input priority 0; ct state invalid drop; meta mark != 0 drop; }
	}`)
	h.run("sh", "-ec", `cd /proc/sys/net; echo 0 >ipv6/conf/default/accept_dad
		echo 1 | tee ipv4/ip_forward ipv6/conf/all/forwarding ipv4/conf/all/rp_filter
		ip link add dock up type veth peer name eth0 netns $0
		ip addr add 172.17.0.1/24 dev dock; ip addr add fd17::1/64 dev dock nodad`, strconv.Itoa(k.cmd.Process.Pid))
	k.run("sh", "-ec", `ip link set eth0 up; ip addr add 172.17.0.2/24 dev eth0; ip addr add fd17::2/64 dev eth0 nodad
		ip route add default via 172.17.0.1; ip route add default via fd17::1`)
	return k
}

// beginDrain makes the calls of a drain.
func (h *host) beginDrain() {
	h.call(drainOrder{Call: "RefuseNew"})
	h.call(drainOrder{Call: "Deflect", Add: h.flows()})
}

// talk makes the node a client of a virtual address.
func (h *host) talk() { h.asClient().dial("udp", vip4).Write([]byte{1}) }

func (h *host) deflect() {
	h.beginDrain()
	h.talk()
	h.awaitLocal(false, drainAddrs...)
}

func (h *host) awaitLocal(want bool, addrs ...netip.Addr) {
	h.t.Helper()
	for _, a := range addrs {
		eventually(h.t, "the route to "+a.String(), func() bool {
			routes, err := h.nl.RouteGet(a.AsSlice())
			return err == nil && (routes[0].Type == syscall.RTN_LOCAL) == want
		})
	}
}

func (h *host) awaitNoDeflection() {
	h.t.Helper()
	eventually(h.t, "no trace of the deflection", func() bool {
		text := h.run("sh", "-c", "ip rule; ip -6 rule; ip route show table all; nft list tables")
		return !strings.Contains(text, strconv.Itoa(keptTable)) && !strings.Contains(text, ".draining")
	})
}

func TestClientsOnADrainingNodeReachTheHolder(t *testing.T) {
	_, a, b := twoNodes(t)
	k, old, next := a.masqueraded(), a.serve(), b.serve()
	kept := append(old.connectAll(drainAddrs), old.connectFrom(drainAddrs, a, k)...)
	b.forwardTo(a)
	a.moveTo(b, 2, drainAddrs...)
	a.deflect()
	for _, p := range kept { // the client speaks first, so only the list can have kept it
		must(t, carry(p.client, p.server, 1))
	}
	deflected := next.connectFrom(drainAddrs, a, k)
	mustAllWork(t, kept, deflected)

	t.Log("a late grant")
	a.do(line{Do: "want", Want: Desired{Hold: true, Term: 2}})
	a.until("clean", clean)
	mustAllWork(t, deflected)
	a.drain(2)
	mustAllWork(t, kept, deflected)

	t.Log("a reload adds an address")
	added := netip.MustParseAddr("10.9.0.102")
	for _, h := range []*host{a, b} {
		h.ask(line{Do: "addresses", Vips: append([]string{added.String() + "/24"}, drainVIPs...)})
		eventually(t, "the new address", func() bool { return h.has(added) })
	}
	a.awaitLocal(false, added)
	mustAllWork(t, kept, next.connectFrom([]netip.Addr{added}, a, k))

	t.Log("the drain ends")
	a.do(line{Do: "want", Want: Desired{Term: 2}})
	a.awaitNoDeflection()
	mustAllWork(t, deflected)
}

func TestAForeignMarkDoesNotKeepAClient(t *testing.T) {
	_, a, b := twoNodes(t)
	k := a.masqueraded()
	a.run("nft", "table inet other { chain c { type filter hook prerouting priority 0; tcp flags == syn meta mark set 0xff; }; }")
	a.moveTo(b, 2, drainAddrs...)
	a.beginDrain()
	a.awaitLocal(false, drainAddrs...)
	mustAllWork(t, b.serve().connectFrom(drainAddrs, k))
}

func TestADeflectingNodeFindsItsNeighbours(t *testing.T) {
	for name, vip := range map[string]string{"no address in the subnet": "10.8.0.100/24", "no link-local address": "fd00:9::100/64"} {
		t.Run(name, func(t *testing.T) {
			l, addr := newLab(t), netip.MustParsePrefix(vip).Addr()
			configure(t, l.nl, l.br, netip.MustParsePrefix("10.8.0.1/24"))
			// Like many routers, the client ignores ARP requests from another subnet.
			l.in(func() { must(t, os.WriteFile("/proc/sys/net/ipv4/conf/all/arp_ignore", []byte("2"), 0)) })
			a, b := l.host(11), l.host(12)
			a.run("sh", "-ec", "ip link set eth0 addrgenmode none; ip -6 address flush dev eth0 scope link")
			a.startSteady(drainVIPs[0], vip+" dev eth0")
			b.startSteady(drainVIPs[0], vip+" dev eth0")
			a.holdLong(1, held)
			kept := a.serve().connect(addr)
			b.forwardTo(a)
			a.moveTo(b, 2, addr)
			a.beginDrain()
			a.talk()
			a.awaitLocal(false, drainAddrs[0])
			a.forgetNeighbours()
			kept.mustWork(t)
		})
	}
}

func TestAServerOnADrainingNodeAnswersTheHolder(t *testing.T) {
	_, a, b := twoNodes(t)
	server := a.serve()
	a.moveTo(b, 2, drainAddrs...)
	a.beginDrain()
	for from, to := range map[netip.Addr]string{vip4: "10.9.0.11:7000", vip6: "[fd00:9::b]:7000"} {
		b.inside(func() {
			d := net.Dialer{LocalAddr: &net.TCPAddr{IP: from.AsSlice()}, Timeout: patienceOfTests}
			client, err := d.Dial("tcp", to)
			must(t, err)
			defer client.Close()
			accepted, err := server.Accept()
			must(t, err)
			defer accepted.Close()
			must(t, carry(accepted, client, 64<<10))
		})
	}
}

func TestADeflectionEndsWhenTheAddressesReturn(t *testing.T) {
	_, a, b := twoNodes(t)
	old := a.serve()
	kept := old.connectAll(drainAddrs)
	b.forwardTo(a)
	a.moveTo(b, 2, drainAddrs...)
	a.deflect()
	b.moveTo(a, 3, drainAddrs...)
	a.awaitNoDeflection()
	mustAllWork(t, kept, old.connectAll(drainAddrs), old.connectFrom(drainAddrs, a))
	if s := a.until("held", held); s.Readded > 0 {
		t.Errorf("%d addresses count as removed by others", s.Readded)
	}

	t.Log("the restored routes go with the addresses")
	a.do(line{Do: "want", Want: Desired{Term: 3}})
	a.awaitLocal(false, drainAddrs...)

	t.Log("the guard cleans up")
	b.deflect()
	b.signal(syscall.SIGKILL)
	b.awaitNoDeflection()
}

func TestAPlainNodeDrainsWithItsRoutingAsItIs(t *testing.T) {
	_, a, b := twoNodes(t)
	a.run("sh", "-c", "echo 0 >/proc/sys/net/ipv4/ip_forward")
	a.run("nft", "table inet strong { chain c { type filter hook prerouting priority 0; meta l4proto tcp fib daddr . iif type != local drop; }; }")
	kept := a.serve().connectAll(drainAddrs)
	b.forwardTo(a)
	a.moveTo(b, 2, drainAddrs...)
	a.beginDrain()
	for end := time.Now().Add(2 * period); time.Now().Before(end); {
		mustAllWork(t, kept)
	}
	if rules := a.run("sh", "-c", "ip rule; ip -6 rule"); strings.Contains(rules, "fwmark") {
		t.Errorf("the rules have changed:\n%s", rules)
	}
}

func TestARecentClientIsDeflectedBeforeItSends(t *testing.T) {
	_, a, b := twoNodes(t)
	a.serve().connectFrom(drainAddrs[:1], a)
	a.moveTo(b, 2, drainAddrs...)
	a.beginDrain()
	a.awaitLocal(false, drainAddrs...)
}

// The rules are those of wg-quick.
func TestRulesThatAreAddedInADrainKeepTheirOrder(t *testing.T) {
	_, a, b := twoNodes(t)
	kept := a.serve().connectAll(drainAddrs)
	b.forwardTo(a)
	a.moveTo(b, 2, drainAddrs...)
	a.deflect()
	a.run("sh", "-ec", `for ip in "ip -4" "ip -6"; do $ip rule add not fwmark 51820 table 51820
		$ip rule add table main suppress_prefixlength 0; $ip route add blackhole default table 51820; done`)
	mustAllWork(t, kept)
	a.do(line{Do: "want", Want: Desired{Term: 2}})
	a.awaitNoDeflection()
	a.run("ip", "route", "get", here4.Addr().String())
}
