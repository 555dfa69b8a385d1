package vip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"pen/internal/base/inet"
)

var (
	drainVIPs  = []string{"10.9.0.100/24", "10.9.0.101/24", "fd00:9::100/64"}
	drainAddrs = []netip.Addr{netip.MustParseAddr("10.9.0.100"), netip.MustParseAddr("10.9.0.101"), netip.MustParseAddr("fd00:9::100")}
)

// twoNodes returns a holder and a standby.
func twoNodes(t *testing.T) (l *lab, a, b *host) {
	l = newLab(t)
	a, b = l.host(11), l.host(12)
	a.startSteady(drainVIPs...)
	b.startSteady(drainVIPs...)
	a.holdLong(1, held)
	return l, a, b
}

func (s service) connectAll(addrs []netip.Addr) (all []pair) {
	for _, to := range addrs {
		all = append(all, s.connect(to))
	}
	return all
}

func mustAllWork(t *testing.T, all ...[]pair) {
	t.Helper()
	for _, p := range slices.Concat(all...) {
		p.mustWork(t)
	}
}

func (h *host) hasForwardingTable() bool {
	tables, err := h.nft().ListTablesOfFamily(nftables.TableFamilyNetdev)
	must(h.t, err)
	return len(tables) > 0
}

func (h *host) forgetNeighbours() {
	all, err := h.nl.NeighList(0, netlink.FAMILY_ALL)
	must(h.t, err)
	for _, n := range all {
		h.nl.NeighDel(&n) // it may have expired
	}
}

func TestOnlyListedConnectionsAreForwarded(t *testing.T) {
	_, a, b := twoNodes(t)
	old, next := a.serve(), b.serve()
	kept, removed := old.connectAll(drainAddrs), old.connectAll(drainAddrs)
	b.call(drainOrder{Call: "CanForwardTo", To: a.endpoints()})
	if b.hasForwardingTable() {
		t.Error("the check has left a table")
	}
	b.forwardTo(a)
	unlisted := old.connectAll(drainAddrs)
	a.moveTo(b, 2, drainAddrs...)
	mustAllWork(t, kept, removed, next.connectAll(drainAddrs))

	// Deleting what is not there does no harm, and what is added too stays.
	change := drainOrder{Call: "Forward", Node: a.name(), To: a.endpoints(), Add: []inet.Flow{kept[0].flow()}, Remove: []inet.Flow{kept[0].flow()}}
	for _, p := range slices.Concat(removed, unlisted) {
		change.Remove = append(change.Remove, p.flow())
	}
	b.call(change)
	for _, p := range slices.Concat(removed, unlisted) {
		p.mustBeReset(t)
	}
	mustAllWork(t, kept)

	b.call(drainOrder{Call: "StopForwarding", Node: a.name()})
	for _, p := range kept {
		p.mustBeReset(t)
	}
	if b.hasForwardingTable() {
		t.Error("the table outlasts the last drain")
	}
	if s := a.until("known", func(State) bool { return true }); len(s.Conflicts) > 0 {
		t.Errorf("the draining node reports %+v", s.Conflicts)
	}
}

func TestDrainingNodeAsksWithoutTheVirtualAddress(t *testing.T) {
	l := newLab(t)
	// The nodes have no address of their own in the last two subnets.
	vips := slices.Concat(drainVIPs, []string{"10.8.0.100/24 dev eth0", "fd00:8::100/64 dev eth0"})
	addrs := slices.Concat(drainAddrs, []netip.Addr{netip.MustParseAddr("10.8.0.100"), netip.MustParseAddr("fd00:8::100")})
	configure(t, l.nl, l.br, netip.MustParsePrefix("10.8.0.1/24"), netip.MustParsePrefix("fd00:8::1/64"))
	a, b := l.host(11), l.host(12)
	a.startSteady(vips...)
	b.startSteady(vips...)
	a.holdLong(1, held)
	silent := a.serve().connectAll(addrs)
	b.forwardTo(a)
	a.moveTo(b, 2, addrs...)

	heard := l.listen(addrs...)
	for _, p := range silent {
		a.forgetNeighbours()
		p.mustWork(t)
	}
	for _, addr := range addrs {
		heard.answersAfter(t, b, addr, time.Now())
		if claims := slices.Concat(heard.claims(a, addr, false), heard.claims(a, addr, true)); len(claims) > 0 {
			t.Errorf("the draining node claims %v:\n%x", addr, claims[0].Frame)
		}
		if !l.learned(addr, b) {
			t.Errorf("the neighbour has another MAC for %v than the holder's", addr)
		}
	}
}

// The process is stopped, so that it cannot repair the fence.
func TestDrainingNodeStaysSilentAfterAFlush(t *testing.T) {
	l, a, b := twoNodes(t)
	all := a.serve().connectAll(drainAddrs)
	b.forwardTo(a)
	a.moveTo(b, 2, drainAddrs...)
	a.signal(syscall.SIGSTOP)
	a.run("nft", "flush ruleset")
	heard := l.listen(drainAddrs...)
	for i, addr := range drainAddrs {
		a.forgetNeighbours()
		all[i].mustWork(t)
		heard.answersAfter(t, b, addr, time.Now().Add(10*time.Millisecond))
		if claims := slices.Concat(heard.claims(a, addr, false), heard.claims(a, addr, true)); len(claims) > 0 {
			t.Errorf("the draining node claims %v:\n%x", addr, claims[0].Frame)
		}
	}
	a.signal(syscall.SIGCONT)
	b.moveTo(a, 3, drainAddrs...)
	for _, addr := range drainAddrs {
		heard.answersAfter(t, a, addr, time.Now())
	}
}

func TestAnAddressThatIsSlowToLeaveStaysSilentAfterAFlush(t *testing.T) {
	for _, role := range []string{"holder", "draining"} {
		t.Run(role, func(t *testing.T) {
			l, a, b := twoNodes(t)
			if role == "draining" {
				a.drain(2)
			}
			a.ask(line{Do: "stall addresses"})
			a.do(line{Do: "want", Want: Desired{Term: 3}})
			a.until("released", func(s State) bool { return s.Term == 3 && !s.Answering })
			b.holdLong(3, held)
			a.signal(syscall.SIGSTOP)
			a.run("nft", "flush ruleset")
			heard := l.listen(drainAddrs...)
			for _, addr := range drainAddrs {
				heard.answersAfter(t, b, addr, time.Now().Add(10*time.Millisecond))
				if claims := heard.claims(a, addr, false); len(claims) > 0 || !a.has(addr) {
					t.Errorf("the former holder has %v: %v, and answered %d times", addr, a.has(addr), len(claims))
				}
			}
			a.signal(syscall.SIGCONT)
			a.do(line{Do: "resume"})
			a.until("clean", clean)
			eventually(t, "no gag", func() bool { return !strings.Contains(a.run("nft", "list tables"), drainingSuffix) })
		})
	}
}

func TestSecondMoveAndMoveBack(t *testing.T) {
	l, a, b := twoNodes(t)
	c := l.host(13)
	c.startSteady(drainVIPs...)
	first := a.serve().connectAll(drainAddrs)
	b.forwardTo(a)
	a.moveTo(b, 2, drainAddrs...)
	second := b.serve().connectAll(drainAddrs)
	c.forwardTo(a)
	c.forwardTo(b)
	b.moveTo(c, 3, drainAddrs...)
	mustAllWork(t, first, second)

	// A forwarded packet stays where it is, even if that node would forward its flow.
	a.call(drainOrder{Call: "Forward", Node: c.name(), To: c.endpoints(), Add: a.flows()})
	mustAllWork(t, first)
	a.call(drainOrder{Call: "StopForwarding", Node: c.name()})

	c.call(drainOrder{Call: "StopForwarding", Node: b.name()})
	mustAllWork(t, first)
	a.forwardTo(b)
	c.moveTo(a, 4, drainAddrs...) // the lab learns it only from a's announcements
	mustAllWork(t, first, second)
}

func TestSettling(t *testing.T) {
	_, a, b := twoNodes(t)
	old, next := a.serve(), b.serve()
	// b has connections from an earlier term.
	a.moveTo(b, 2, drainAddrs...)
	own := next.connectAll(drainAddrs)
	b.moveTo(a, 3, drainAddrs...)

	b.forwardTo(a)
	settle := drainOrder{Call: "Settle", Node: a.name()}
	b.call(settle) // to be replaced
	settle.Add = b.flows()
	for _, addr := range drainAddrs {
		settle.Ports = append(settle.Ports, Port{Addr: addr, Port: servicePort})
	}
	b.call(settle)
	late, neverListed := old.connectAll(drainAddrs), old.connectAll(drainAddrs)
	a.moveTo(b, 4, drainAddrs...)
	fresh := next.connectAll(drainAddrs)
	mustAllWork(t, own, late, neverListed, fresh)

	final := drainOrder{Call: "Forward", Node: a.name(), To: a.endpoints()}
	for _, p := range late {
		final.Add = append(final.Add, p.flow())
	}
	b.call(final)
	b.call(drainOrder{Call: "EndSettling"})
	mustAllWork(t, own, late, fresh)
	for _, p := range neverListed {
		p.mustBeReset(t)
	}
}

func TestDatagramsAndTheirFragmentsAreForwarded(t *testing.T) {
	l, a, b := twoNodes(t)
	listen := func(h *host) net.PacketConn {
		f := h.bind(unix.SOCK_DGRAM)
		defer f.Close()
		c, err := net.FilePacketConn(f)
		must(t, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	old, next := listen(a), listen(b)
	arrives := func(from net.Conn, at net.PacketConn) {
		t.Helper()
		for _, size := range []int{10, 5000} {
			sent, got := bytes.Repeat([]byte{7}, size), make([]byte, 2*size)
			_, err := from.Write(sent)
			must(t, err)
			at.SetDeadline(time.Now().Add(patienceOfTests))
			if n, _, err := at.ReadFrom(got); err != nil || !bytes.Equal(got[:n], sent) {
				t.Fatalf("%d bytes to %v: got %d, %v", size, from.RemoteAddr(), n, err)
			}
		}
	}
	a.moveTo(b, 2, drainAddrs...)
	for _, addr := range drainAddrs {
		listed, other := l.dial("udp", addr), l.dial("udp", addr)
		flow := pair{client: listed}.flow()
		flow.UDP = true
		b.forwardTo(a, flow, pair{client: other}.flow()) // the second is TCP
		arrives(listed, old)
		arrives(other, next)
		b.forwardTo(a, inet.Flow{Local: flow.Local, UDP: true})
		arrives(other, old)
	}
}

// tooBig builds the error of a router that cannot pass the next segment of the server.
func tooBig(t *testing.T, p pair, mtu int) []byte {
	var seq int
	control(t, p.server, func(fd int) {
		const sendQueue = 2
		must(t, unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON))
		must(t, unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR_QUEUE, sendQueue))
		seq, _ = unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_QUEUE_SEQ)
		must(t, unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_OFF_NO_WP))
	})
	f, be := p.flow(), binary.BigEndian
	header, kind := []byte{0x45, 0, 5, 220, 0, 0, 0x40, 0, 64, unix.IPPROTO_TCP, 0, 0}, icmp.Message{Type: ipv4.ICMPTypeDestinationUnreachable, Code: 4}
	if f.Local.Addr().Is6() {
		header, kind = []byte{0x60, 0, 0, 0, 5, 180, unix.IPPROTO_TCP, 64}, icmp.Message{Type: ipv6.ICMPTypePacketTooBig}
	}
	kind.Body = &icmp.RawBody{Data: slices.Concat(be.AppendUint32(nil, uint32(mtu)), header, f.Local.Addr().AsSlice(), f.Remote.Addr().AsSlice(),
		be.AppendUint16(nil, f.Local.Port()), be.AppendUint16(nil, f.Remote.Port()), be.AppendUint32(nil, uint32(seq)))}
	b, err := kind.Marshal(nil)
	must(t, err)
	return b
}

func TestICMPErrorsReachTheDrainingNode(t *testing.T) {
	l, a, b := twoNodes(t)
	all := a.serve().connectAll(drainAddrs[1:])
	b.forwardTo(a)
	a.moveTo(b, 2, drainAddrs...)
	for _, p := range all {
		const mtu = 1300
		to, network := p.flow().Local.Addr(), "ip4:icmp"
		if to.Is6() {
			network = "ip6:ipv6-icmp"
		}
		message := tooBig(t, p, mtu)
		l.in(func() {
			c, err := net.Dial(network, to.String())
			must(t, err)
			defer c.Close()
			_, err = c.Write(message)
			must(t, err)
		})
		eventually(t, "a smaller path MTU for "+to.String(), func() (ok bool) {
			control(t, p.server, func(fd int) {
				info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
				ok = err == nil && info.Pmtu == mtu
			})
			return ok
		})
	}
}

// addSegment gives the lab a second bridge, 10.7.0.0/24, and the nodes an eth1 on it.
func (l *lab) addSegment(hosts ...*host) {
	t := l.t
	bridge := &netlink.Bridge{Name: "br1", HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 1, 1}}
	must(t, l.nl.LinkAdd(bridge))
	configure(t, l.nl, bridge, netip.MustParsePrefix("10.7.0.1/24"))
	for i, h := range hosts {
		h.plugSecond(11 + i)
	}
}

func (h *host) plugSecond(n int) {
	t, l := h.t, h.lab
	bridge, err := l.nl.LinkByName("br1")
	must(t, err)
	port := &netlink.Veth{Name: fmt.Sprint("second", n), MasterIndex: bridge.Attrs().Index, PeerName: "eth1", PeerNamespace: netlink.NsPid(h.cmd.Process.Pid)}
	must(t, l.nl.LinkAdd(port))
	must(t, l.nl.LinkSetUp(port))
	configure(t, h.nl, h.link("eth1"), netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 7, 0, byte(n)}), 24))
}

func TestForwardingOnTwoInterfaces(t *testing.T) {
	l := newLab(t)
	a, b := l.host(11), l.host(12)
	l.addSegment(a, b)
	vips, addrs := []string{"10.9.0.100/24", "10.7.0.100/24 dev eth1"}, []netip.Addr{drainAddrs[0], netip.MustParseAddr("10.7.0.100")}
	a.startSteady(vips...)
	b.startSteady(vips...)
	a.run("sysctl", "net.ipv4.conf.all.rp_filter=1")
	a.holdLong(1, held)
	all := a.serve().connectAll(addrs)
	b.forwardTo(a)
	a.moveTo(b, 2, addrs...)
	mustAllWork(t, all)

	t.Log("the holder's interface is replaced")
	must(t, b.nl.LinkDel(b.link("eth1")))
	b.plugSecond(12)
	eventually(t, "a hook on the new interface", func() bool {
		chains, err := b.nft().ListChainsOfTableFamily(nftables.TableFamilyNetdev)
		return err == nil && slices.ContainsFunc(chains, func(c *nftables.Chain) bool { return c.Name == fmt.Sprint("from_", b.link("eth1").Attrs().Index) })
	})
	b.call(drainOrder{Call: "Forward", Node: a.name(), To: a.endpoints()}) // returns after the change
	eventually(t, "the lab knows the new interface", func() bool { return l.learned(addrs[1], b) })
	mustAllWork(t, all)

	t.Log("the second segment is not shared")
	port, err := l.nl.LinkByName("second11")
	must(t, err)
	must(t, l.nl.LinkSetNoMaster(port))
	got := b.ask(line{Do: "drain", Drain: drainOrder{Call: "CanForwardTo", To: a.endpoints()}}).Err
	if want := fmt.Sprintf("no shared segment: 10.7.0.11 (%v) does not reply on eth1", a.link("eth1").Attrs().HardwareAddr); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A table that is built anew lets packets through for a moment. It also forgets which connections
// this node has accepted during a settlement, which shows that without a race.
func TestForwardingGoesOnWhileTheAddressesChange(t *testing.T) {
	l, a, b := twoNodes(t)
	l.addSegment(a, b)
	kept, next := a.serve().connectAll(drainAddrs), b.serve()
	b.forwardTo(a)
	b.call(drainOrder{Call: "Settle", Node: a.name(), Ports: []Port{{Addr: drainAddrs[0], Port: servicePort}}})
	a.moveTo(b, 2, drainAddrs...)
	fresh := next.connectAll(drainAddrs[:1])
	for _, more := range [][]string{{"10.7.0.100/24 dev eth1"}, nil} {
		if w := b.ask(line{Do: "addresses", Vips: slices.Concat(more, drainVIPs)}); w.Err != "" {
			t.Fatal(w.Err)
		}
		eventually(t, "a hook on each interface with an address", func() bool {
			return strings.Count(b.run("nft", "list ruleset netdev"), "hook ingress") == 1+len(more)
		})
		mustAllWork(t, kept, fresh)
	}
}

func TestDrainResumesAfterALapse(t *testing.T) {
	_, a, b := twoNodes(t)
	all := a.serve().connectAll(drainAddrs)
	b.forwardTo(a)
	a.moveTo(b, 2, drainAddrs...)
	a.do(line{Do: "want", Want: Desired{Hold: true, Term: 2}}) // its end has passed
	a.until("lapsed", clean)
	for _, p := range all {
		for _, c := range []net.Conn{p.client, p.server} {
			_, err := c.Write([]byte{1})
			must(t, err)
		}
	}
	for _, p := range all {
		p.client.SetDeadline(time.Now().Add(20 * time.Millisecond))
		if n, err := p.client.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("without a grant the client of %v reads %d bytes, %v", p.flow(), n, err)
		}
	}
	a.drain(3)
	for _, p := range all {
		for _, c := range []net.Conn{p.client, p.server} {
			c.SetDeadline(time.Now().Add(patienceOfTests))
			_, err := c.Read(make([]byte, 1))
			must(t, err)
		}
	}
	mustAllWork(t, all)
}

func TestForwardingSurvivesAFlushButNotTheProcess(t *testing.T) {
	_, a, b := twoNodes(t)
	all := a.serve().connectAll(drainAddrs)
	b.forwardTo(a)
	b.call(drainOrder{Call: "Settle", Node: a.name(), Ports: []Port{{Addr: drainAddrs[0], Port: 1}}})
	a.moveTo(b, 2, drainAddrs...)
	text := b.run("nft", "list ruleset")
	if want := fmt.Sprintf("tcp . 10.9.0.100 . 7000 . 10.9.0.1 . %d", all[0].flow().Remote.Port()); !strings.Contains(text, want) {
		t.Errorf("nft does not show %q:\n%s", want, text)
	}
	b.run("nft", "flush ruleset")
	mustAllWork(t, all)
	b.signal(syscall.SIGKILL)
	eventually(t, "no table", func() bool { return !b.hasForwardingTable() })
}

func TestManyFlows(t *testing.T) {
	_, a, b := twoNodes(t)
	last := a.serve().connectAll(drainAddrs)
	var many []inet.Flow
	for i := range 9000 {
		local := drainAddrs[i%len(drainAddrs)]
		many = append(many, inet.Flow{Local: netip.AddrPortFrom(local, 80), Remote: netip.AddrPortFrom(local.Next(), uint16(1+i))})
	}
	to := a.endpoints()
	t.Log("check:", b.call(drainOrder{Call: "CanForwardTo", To: to}).Took)
	t.Log("add:", b.call(drainOrder{Call: "Forward", Node: a.name(), To: to, Add: slices.Concat(many, a.flows())}).Took)
	t.Log("settle:", b.call(drainOrder{Call: "Settle", Node: a.name()}).Took)
	a.moveTo(b, 2, drainAddrs...)
	mustAllWork(t, last)
	t.Log("remove:", b.call(drainOrder{Call: "Forward", Node: a.name(), To: to, Remove: many}).Took)
	mustAllWork(t, last)
	table := &nftables.Table{Name: "pen_lab" + ownedSuffix, Family: nftables.TableFamilyNetdev}
	if left, err := b.nft().GetSetElements(&nftables.Set{Table: table, Name: "flows4_1"}); err != nil || len(left) != 2 {
		t.Errorf("%d IPv4 flows are left, want 2; %v", len(left), err)
	}
	t.Log("stop:", b.call(drainOrder{Call: "StopForwarding", Node: a.name()}).Took)
	t.Log("sockets:", a.call(drainOrder{Call: "Sockets"}).Took)
}

func TestForwardRefuses(t *testing.T) {
	good := []Endpoint{{Addr: drainAddrs[0], MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}}}
	four, six := netip.AddrPortFrom(drainAddrs[0], 80), netip.AddrPortFrom(drainAddrs[2], 80)
	for want, call := range map[string]func(*forwarder) error{
		"malformed endpoint for 10.9.0.100": func(f *forwarder) error { return f.forward("a", []Endpoint{{Addr: drainAddrs[0]}}, nil, nil) },
		`MAC "ff:ff:ff:ff:ff:ff"`: func(f *forwarder) error {
			return f.forward("a", []Endpoint{{Addr: drainAddrs[0], MAC: bytes.Repeat([]byte{0xff}, 6)}}, nil, nil)
		},
		"malformed flow from [fd00:9::100]:80": func(f *forwarder) error { return f.forward("a", good, []inet.Flow{{Local: four, Remote: six}}, nil) },
		"nothing is forwarded to it":           func(f *forwarder) error { return f.settle("a", nil) },
		"at most 1048576":                      func(f *forwarder) error { return f.checkRoom(nil, maxForwarded+1) },
		"not being managed":                    func(f *forwarder) error { f.close(); return f.forward("a", good, nil, nil) },
	} {
		f := &forwarder{}
		f.open("pen")
		if err := call(f); !strings.Contains(errorText(err), want) || len(f.nodes) > 0 {
			t.Errorf("got %v and %d nodes, want %q and none", err, len(f.nodes), want)
		}
	}
}

func TestSockets(t *testing.T) {
	l, a, _ := twoNodes(t)
	s := a.serve()
	var want []Socket
	for _, addr := range drainAddrs {
		want = append(want, Socket{Local: netip.AddrPortFrom(addr, servicePort)}, Socket{Flow: s.connect(addr).flow()})
	}
	s.connect(netip.MustParseAddr("10.9.0.11")) // not a virtual address
	s.connect(drainAddrs[0]).server.Close()     // has delivered everything

	unsent := s.connect(drainAddrs[2])
	control(t, unsent.server, func(fd int) {
		must(t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 4<<20))
		_, err := unix.Write(fd, make([]byte, 1<<20)) // more than the client's window
		must(t, err)
	})
	unsent.server.Close()
	backlog := pair{client: l.dial("tcp", drainAddrs[1])}
	want = append(want, Socket{unsent.flow(), true}, Socket{Flow: backlog.flow()})

	a.inside(func() {
		for network, address := range map[string]string{"tcp4": "0.0.0.0:4", "tcp6": "[::]:6", "tcp": "10.9.0.101:101"} {
			c, err := net.Listen(network, address)
			must(t, err)
			t.Cleanup(func() { c.Close() })
		}
		// A connect from a client's address; no reply finds its way back.
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		must(t, err)
		t.Cleanup(func() { unix.Close(fd) })
		must(t, unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_TRANSPARENT, 1))
		must(t, unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{10, 5, 0, 1}, Port: 555}))
		unix.Connect(fd, &unix.SockaddrInet4{Addr: here4.Addr().As4(), Port: 80})
	})
	for _, local := range []string{"10.9.0.100:4", "10.9.0.101:4", "[fd00:9::100]:6", "10.9.0.101:101"} {
		want = append(want, Socket{Local: netip.MustParseAddrPort(local)})
	}
	want = append(want, Socket{Local: netip.MustParseAddrPort("10.5.0.1:555"), Remote: netip.MustParseAddrPort("10.9.0.1:80")})

	var diff string
	defer func() {
		if diff != "" {
			t.Errorf("want -, got +\n%s", diff)
		}
	}()
	eventually(t, "the sockets", func() bool { // the client may delay its acknowledgement of the FIN
		diff = cmp.Diff(want, a.call(drainOrder{Call: "Sockets"}).Sockets, cmpopts.EquateComparable(netip.AddrPort{}),
			cmpopts.SortSlices(func(x, y Socket) bool { return x.Key() < y.Key() }))
		return diff == ""
	})
}

func FuzzSocketList(f *testing.F) {
	f.Add(append([]byte{unix.AF_INET, unix.BPF_TCP_LISTEN}, make([]byte, sizeofDiagMessage)...))
	f.Fuzz(func(t *testing.T, message []byte) {
		l := socketList{addrs: drainAddrs, listeners: map[netip.AddrPort]bool{}}
		// Only the kernel sends these. It pads every attribute, and nl.ParseRouteAttr panics otherwise.
		l.add(slices.Concat(message, make([]byte, -len(message)&(unix.NLA_ALIGNTO-1))))
		for _, s := range l.all {
			if !s.Local.IsValid() {
				t.Errorf("%+v has no local address", s)
			}
		}
	})
}
