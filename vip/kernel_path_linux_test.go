package vip

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"pen/internal/base/inet"
)

// useKernelPath gives v two programs that share a deadline. Before it they pass every packet, and
// after it they drop those of IPv4.
func useKernelPath(v *VIP) error {
	deadline, err := ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.Array, KeySize: 4, ValueSize: 8, MaxEntries: 1})
	if err != nil {
		return err
	}
	const protocolAt, next, drop = 16, -1, 2
	var fds []int
	for range 2 {
		p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{
			asm.LoadMem(asm.R2, asm.R1, protocolAt, asm.Word),
			asm.HostTo(asm.BE, asm.R2, asm.Half),
			asm.JNE.Imm(asm.R2, unix.ETH_P_IP, "next"),
			asm.FnKtimeGetBootNs.Call(),
			asm.LoadMapValue(asm.R1, deadline.FD(), 0),
			asm.LoadMem(asm.R1, asm.R1, 0, asm.DWord),
			asm.JLT.Reg(asm.R0, asm.R1, "next"),
			asm.Mov.Imm(asm.R0, drop),
			asm.Return(),
			asm.Mov.Imm(asm.R0, next).WithSymbol("next"),
			asm.Return(),
		}})
		if err != nil {
			return err
		}
		fd, err := unix.FcntlInt(uintptr(p.FD()), unix.F_DUPFD_CLOEXEC, 0) // p closes its own when it is collected
		if err != nil {
			return err
		}
		fds = append(fds, fd)
	}
	v.SetKernelPath(&KernelPath{Ingress: fds[0], Egress: fds[1], SetDeadline: func(at int64) { deadline.Put(uint32(0), at) }})
	return nil
}

func (h *host) useKernelPath() {
	h.t.Helper()
	if w := h.ask(line{Do: "kernel path"}); w.Err != "" {
		h.t.Fatal(w.Err)
	}
}

func attached(s State) bool { return s.KernelPath && s.KernelPathErr == "" }

func (h *host) inspect(vips ...string) (all []InterfaceReport) {
	h.inside(func() {
		var err error
		all, err = InspectKernelPath(line{Vips: vips, Name: "lab"}.config())
		must(h.t, err)
	})
	return all
}

func (h *host) filters(name string) (all []netlink.Filter) {
	for _, parent := range []uint32{netlink.HANDLE_MIN_INGRESS, netlink.HANDLE_MIN_EGRESS} {
		some, err := h.nl.FilterList(h.link(name), parent)
		must(h.t, err)
		all = append(all, some...)
	}
	return all
}

func TestLeaseFencesTheKernelPath(t *testing.T) {
	l := newLab(t)
	a := l.host(11)
	a.start("10.9.0.100/24")
	own := a.serve().connect(netip.MustParseAddr("10.9.0.11")) // only the programs can stop this one
	passes := func() bool {
		c := l.dial("udp", own.flow().Local.Addr())
		defer c.Close()
		c.SetDeadline(time.Now().Add(50 * time.Millisecond))
		c.Write([]byte{1})
		_, err := c.Read(make([]byte, 1))
		return errors.Is(err, unix.ECONNREFUSED)
	}
	// Without this the kernel would send only a few ICMP errors.
	a.inside(func() { must(t, os.WriteFile("/proc/sys/net/ipv4/icmp_ratemask", []byte("0"), 0)) })
	blocked := func() bool { return !passes() }

	a.useKernelPath()
	a.until("attached on a standby", attached)
	if !blocked() {
		t.Fatal("packets pass on a standby")
	}
	a.holdLong(1, held)
	eventually(t, "packets pass on the holder", passes)
	a.drain(2)
	own.mustWork(t)

	a.signal(syscall.SIGSTOP)
	eventually(t, "no packets on a frozen node, whose lease is long", blocked)
	a.signal(syscall.SIGCONT)
	eventually(t, "packets pass again", passes)
	a.do(line{Do: "want", Want: Desired{Term: 3}})
	a.until("clear", clean)
	if !blocked() {
		t.Fatal("packets pass after the lease")
	}
	a.ask(line{Do: "quit"})
	if left := a.filters("eth0"); len(left) > 0 {
		t.Errorf("filters are left: %v", left)
	}
}

func TestFiltersAreRepaired(t *testing.T) {
	l := newLab(t)
	a := l.host(11)
	l.addSegment(a)
	vips := []string{"10.9.0.100/24", "fd00:9::100/64", "10.7.0.100/24 dev eth1"}
	a.startSteady(vips...)
	a.run("tc", "qdisc", "add", "dev", "eth0", "clsact")
	a.run("tc", strings.Fields("filter add dev eth0 ingress prio 1 u32 match ip src 192.0.2.1/32 classid 1:1")...)
	a.useKernelPath()
	a.until("attached", attached)
	whole := []InterfaceReport{{Name: "eth0", Attached: true}, {Name: "eth1", Attached: true}}
	for _, how := range []string{"filter del dev eth0 egress", "filter del dev eth1 ingress", "qdisc del dev eth0 clsact"} {
		before := a.until("known", attached).Repaired
		a.run("tc", strings.Fields(how)...)
		a.until("repaired after "+how, func(s State) bool { return s.Repaired > before && attached(s) })
		eventually(t, "filters after "+how, func() bool { return cmp.Equal(a.inspect(vips...), whole) })
	}

	t.Log("an interface is replaced")
	must(t, a.nl.LinkDel(a.link("eth1")))
	a.plugSecond(11)
	eventually(t, "filters on the new interface", func() bool { return cmp.Equal(a.inspect(vips...), whole) })

	t.Log("an interface loses its address")
	a.ask(line{Do: "addresses", Vips: vips[:2]})
	eventually(t, "no filters on eth1", func() bool { return len(a.filters("eth1")) == 0 })
}

func TestIngressQdiscIsReported(t *testing.T) {
	a := newLab(t).host(11)
	a.startSteady("10.9.0.100/24")
	a.run("tc", "qdisc", "add", "dev", "eth0", "ingress")
	a.useKernelPath()
	s := a.until("refused", func(s State) bool { return s.KernelPathErr != "" })
	if want := "eth0: it has an ingress qdisc"; s.KernelPath || !strings.HasPrefix(s.KernelPathErr, want) || len(a.filters("eth0")) > 0 {
		t.Errorf("got %t, %q, %v; want %q and no filter", s.KernelPath, s.KernelPathErr, a.filters("eth0"), want)
	}
	if diff := cmp.Diff([]InterfaceReport{{Name: "eth0", ForeignIngress: true}}, a.inspect("10.9.0.100/24")); diff != "" {
		t.Errorf("want -, got +\n%s", diff)
	}
	a.run("tc", "qdisc", "del", "dev", "eth0", "ingress")
	a.until("attached", attached)
}

func TestFiltersOutliveTheProcessUntilTheyAreReleased(t *testing.T) {
	for name, release := range map[string]func(Config) error{
		"release": func(c Config) error { _, err := RemoveLeftovers(c); return err },
		"release under another name": func(c Config) error {
			c.Name = "renamed"
			_, err := RemoveLeftovers(c)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := newLab(t).host(11)
			a.startSteady("10.9.0.100/24")
			a.useKernelPath()
			a.holdLong(1, func(s State) bool { return held(s) && attached(s) })
			cfg := line{Vips: []string{"10.9.0.100/24"}, Name: "lab"}.config()
			a.inside(func() { must(t, release(cfg)) })
			if n := len(a.filters("eth0")); n != 2 {
				t.Fatalf("a running process is left with %d filters", n)
			}
			a.signal(syscall.SIGKILL)
			a.cmd.Process.Wait()
			eventually(t, "the guard has removed the address", func() bool { return !a.has(vip4) })
			if n := len(a.filters("eth0")); n != 2 {
				t.Fatalf("%d filters outlive the process, want 2", n)
			}
			a.inside(func() { must(t, release(cfg)) })
			if left := a.filters("eth0"); len(left) > 0 {
				t.Errorf("filters are left: %v", left)
			}
		})
	}
}

func TestUntrack(t *testing.T) {
	_, a, _ := twoNodes(t)
	a.run("nft", "add table inet wall; add chain inet wall in { type filter hook input priority 0; }; add rule inet wall in ct state invalid drop")
	s := a.serve()
	gone, kept := s.connectAll(drainAddrs), s.connectAll(drainAddrs)
	tracked := func() (ports []uint16) {
		for _, family := range []netlink.InetFamily{unix.AF_INET, unix.AF_INET6} {
			all, err := a.nl.ConntrackTableList(netlink.ConntrackTable, family)
			must(t, err)
			for _, e := range all {
				if e.Forward.DstPort == servicePort {
					ports = append(ports, e.Forward.SrcPort)
				}
			}
		}
		return slices.Sorted(slices.Values(ports))
	}
	if n := len(tracked()); n != len(gone)+len(kept) {
		t.Fatalf("%d entries before", n)
	}
	// Most have no entry, and their errors must not hide the others.
	var order drainOrder
	for port := range uint16(3 * changesPerWrite) {
		order.Remove = append(order.Remove, inet.Flow{Local: netip.AddrPortFrom(vip4, 1), Remote: netip.AddrPortFrom(here4.Addr(), port)})
	}
	var want []uint16
	for i := range gone {
		order.Remove = append(order.Remove, gone[i].flow())
		want = append(want, uint16(kept[i].client.LocalAddr().(*net.TCPAddr).Port))
	}
	slices.Sort(want)
	a.do(line{Do: "untrack", Drain: order})
	eventually(t, "only the entries of the other connections", func() bool { return slices.Equal(tracked(), want) })
	if a.log.has("conntrack") {
		t.Error("it has logged an error")
	}
}
