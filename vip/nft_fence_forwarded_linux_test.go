package vip

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"pen/test/lib/signals"
	"pen/test/lib/tier"
)

// within runs f in a network namespace.
func within(t *testing.T, ns netns.NsHandle, f func()) {
	t.Helper()
	inThread(func() {
		must(t, netns.Set(ns))
		f()
	})
}

func shell(t *testing.T, ns netns.NsHandle, script string) {
	t.Helper()
	within(t, ns, func() {
		if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", script, err, out)
		}
	})
}

// container gives the host a container, as Docker does: port 80 of the virtual addresses is
// forwarded to it, and its own connections are masqueraded.
func (h *host) container() (ns netns.NsHandle) {
	t := h.t
	for _, tool := range []string{"ip", "nft"} {
		tier.NeedProgram(t, tool)
	}
	inThread(func() {
		must(t, unix.Unshare(unix.CLONE_NEWNET))
		ns, _ = netns.Get()
	})
	t.Cleanup(func() { ns.Close() })
	shell(t, ns, fmt.Sprintf(`ip link add eth0 type veth peer name docker0 netns %d; ip link set eth0 up; ip link set lo up
		ip addr add 172.17.0.2/24 dev eth0; ip addr add fd00:17::2/64 dev eth0 nodad
		ip route add default via 172.17.0.1; ip route add default via fd00:17::1`, h.cmd.Process.Pid))
	shell(t, h.ns, `ip link set docker0 up; ip addr add 172.17.0.1/24 dev docker0; ip addr add fd00:17::1/64 dev docker0 nodad
		echo 1 >/proc/sys/net/ipv4/ip_forward; echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
		nft 'table inet docker {
			chain pre { type nat hook prerouting priority -100;
				ip daddr 10.9.0.100 udp dport 80 dnat ip to 172.17.0.2; ip6 daddr fd00:9::100 udp dport 80 dnat ip6 to fd00:17::2; }
			chain post { type nat hook postrouting priority 100; iifname docker0 masquerade; }; }'`)
	return ns
}

// echoDatagrams answers datagrams to an address, which need not be there yet.
func echoDatagrams(t *testing.T, ns netns.NsHandle, at netip.AddrPort) {
	within(t, ns, func() {
		config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) { unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_FREEBIND, 1) })
		}}
		c, err := config.ListenPacket(t.Context(), "udp", at.String())
		must(t, err)
		t.Cleanup(func() { c.Close() })
		go func() {
			for b := make([]byte, 64); ; {
				n, from, err := c.ReadFrom(b)
				if err != nil {
					return
				}
				c.WriteTo(b[:n], from)
			}
		}()
	})
}

// flow returns a function that reports whether a datagram is answered, always from the same port.
func flow(t *testing.T, ns netns.NsHandle, to netip.Addr, port uint16) func() bool {
	var c net.Conn
	within(t, ns, func() {
		var err error
		c, err = net.Dial("udp", netip.AddrPortFrom(to, port).String())
		must(t, err)
		t.Cleanup(func() { c.Close() })
	})
	n := 0
	return func() bool {
		n++
		c.SetDeadline(time.Now().Add(200 * time.Millisecond))
		fmt.Fprint(c, n)
		for b := make([]byte, 64); ; {
			if size, err := c.Read(b); err != nil || string(b[:size]) == fmt.Sprint(n) {
				return err == nil
			}
		}
	}
}

func TestForwardedPortIsFenced(t *testing.T) {
	for name, end := range map[string]func(*host){
		"frozen with its guard": func(a *host) {
			must(a.t, signals.Send(syscall.SIGSTOP, a.guardPid(), a.cmd.Process.Pid))
			eventually(a.t, "a closed fence", func() bool { return elementCount(a.nft(), "pass_v4")+elementCount(a.nft(), "pass_v6") == 0 })
		},
		"address removed": func(a *host) {
			a.do(line{Do: "want"})
			a.until("clean", clean)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			a := l.host(11)
			inside := a.container()
			echoDatagrams(t, inside, netip.MustParseAddrPort("172.17.0.2:80"))
			echoDatagrams(t, inside, netip.MustParseAddrPort("[fd00:17::2]:80"))
			// The client never learns that the addresses have left.
			shell(t, l.ns, fmt.Sprintf("for a in %v %v; do ip neigh add $a lladdr %v dev br0; done", vip4, vip6, a.mac))
			a.start("10.9.0.100/24", "fd00:9::100/64")
			a.holdLong(1, held)
			flows := map[netip.Addr]func() bool{vip4: flow(t, l.ns, vip4, 80), vip6: flow(t, l.ns, vip6, 80)}
			for addr, answered := range flows {
				eventually(t, "an answer from the container at "+addr.String(), answered)
			}
			end(a)
			for addr, answered := range flows {
				if old, fresh := answered(), flow(t, l.ns, addr, 80)(); old || fresh {
					t.Errorf("the container answers at %v: a known client %v, a new one %v", addr, old, fresh)
				}
			}
		})
	}
}

// A closed fence lets through what a standby forwards between its containers and the holder.
func TestStandbyForwardsToTheHolder(t *testing.T) {
	l := newLab(t)
	a, b := l.host(11), l.host(12)
	inside := b.container()
	a.start("10.9.0.100/24", "fd00:9::100/64")
	b.start("10.9.0.100/24", "fd00:9::100/64")
	a.holdLong(1, held)
	for _, addr := range []netip.Addr{vip4, vip6} {
		echoDatagrams(t, a.ns, netip.AddrPortFrom(addr, 53))
		eventually(t, "an answer of the holder at "+addr.String(), flow(t, inside, addr, 53))
	}
}

func TestAddressAsDefaultGateway(t *testing.T) {
	l := newLab(t)
	a := l.host(11)
	beyond := a.container()
	a.start("10.9.0.100/24", "fd00:9::100/64")
	a.holdLong(1, held)
	shell(t, l.ns, "ip route add default via 10.9.0.100; ip route add default via fd00:9::100")
	for _, addr := range []string{"172.17.0.2", "fd00:17::2"} {
		echoDatagrams(t, beyond, netip.AddrPortFrom(netip.MustParseAddr(addr), 53))
		eventually(t, "an answer from "+addr, flow(t, l.ns, netip.MustParseAddr(addr), 53))
	}
}
