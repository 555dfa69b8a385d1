package vip

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"pen/internal/host/neigh"
)

// tagged returns the frame with a VLAN tag.
func tagged(frame []byte, vlan byte) []byte {
	return slices.Concat(frame[:12], []byte{0x81, 0x00, 0, vlan}, frame[12:])
}

// socketOn opens a linkSocket on the host's eth0 until the test ends, and returns the senders of the
// claims that it receives for an address.
func socketOn(h *host, addr netip.Addr) <-chan string {
	senders := make(chan string, 16)
	eth0 := link{Index: h.link("eth0").Attrs().Index, Name: "eth0", MAC: h.mac}
	inThread(func() {
		must(h.t, setns(h))
		s, err := openLinkSocket(eth0, true, true, func(_ string, frame []byte, _ time.Time) {
			if m, _ := neigh.Parse(frame); m.Sender == addr {
				senders <- m.MAC.String()
			}
		})
		must(h.t, err)
		h.t.Cleanup(s.close)
	})
	return senders
}

func TestClaimsInOtherVLANsAreNotHeard(t *testing.T) {
	l := newLab(t)
	a := l.host(11)
	own := netip.MustParseAddr("10.9.0.11")
	cl := l.listen(own)
	cl.answersAfter(t, a, own, time.Now()) // the switch forwards
	// The kernel passes a macvlan's frames up as it does a VLAN's, and more kernels have it.
	upper := &netlink.Macvlan{Name: "upper", ParentIndex: a.link("eth0").Attrs().Index}
	must(t, a.nl.LinkAdd(upper))
	must(t, a.nl.LinkSetUp(upper))
	upperMAC := a.link("upper").Attrs().HardwareAddr
	sender := func(n byte) net.HardwareAddr { return net.HardwareAddr{2, 0, 0, 0, 0x66, n} }
	for _, addr := range []netip.Addr{vip4, vip6} {
		heard := socketOn(a, addr)
		claim := func(n byte) []byte {
			frame, err := neigh.Gratuitous(sender(n), addr)
			must(t, err)
			return frame
		}
		cl.send(tagged(claim(1), 20))
		cl.send(slices.Concat(upperMAC, claim(2)[6:]))
		cl.send(claim(3))
		cl.send(slices.Concat(a.mac, claim(4)[6:]))
		cl.send(tagged(claim(5), 0)) // VLAN 0 only carries a priority
		want := []string{sender(3).String(), sender(4).String(), sender(5).String()}
		var got []string
		eventually(t, "three claims", func() bool {
			for len(heard) > 0 {
				got = append(got, <-heard)
			}
			return len(got) >= len(want)
		})
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%v: heard %q, want %q", addr, got, want)
		}
	}
}

// changeMAC gives the host's eth0 another MAC.
func (h *host) changeMAC() {
	h.t.Helper()
	h.mac = net.HardwareAddr{2, 0, 0, 0, 0x77, h.mac[5]}
	must(h.t, h.nl.LinkSetHardwareAddr(h.link("eth0"), h.mac))
}

func TestOnlyANewMACRestartsTheAnnouncements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		eth0 := link{Index: 2, Name: "eth0", MAC: ourMAC}
		v := &VIP{guard: &guardSupervisor{}, changed: make(chan struct{})}
		v.sockets = map[string]*linkSocket{"eth0": {link: eth0, conns: map[uint16]*packet.Conn{unix.ETH_P_ARP: {}}}}
		v.set.Store(&addressSet{targets: []target{{Addr: vip4, Link: "eth0"}}})
		v.loopState.addressesUp = true
		v.announce(true)
		for _, step := range []struct {
			mac  net.HardwareAddr
			want bool
		}{{ourMAC, false}, {theirMAC, true}, {theirMAC, false}} {
			time.Sleep(time.Minute)
			eth0.MAC = step.mac
			v.openSockets([]link{eth0})
			v.announce(true)
			next, _ := v.announces.nextSendTime()
			if got := time.Until(next) < time.Second; got != step.want {
				t.Errorf("with %v the next announcement is due in %v; want a burst: %t", step.mac, time.Until(next), step.want)
			}
		}
	})
}

func TestANewMACIsAnnounced(t *testing.T) {
	l := newLab(t)
	a := l.host(11)
	cl := l.listen()
	a.start("10.9.0.100/24", "fd00:9::100/64")
	a.holdLong(1, held)
	eventually(t, "the first burst is almost over", func() bool {
		first := cl.claims(a, vip4, true)
		return len(first) > 0 && time.Since(first[0].At) > burstOffsets[len(burstOffsets)-2]
	})
	a.changeMAC()
	// Without a new burst, only two more would come within the test's patience.
	for _, addr := range []netip.Addr{vip4, vip6} {
		eventually(t, "a burst from the new MAC", func() bool { return len(cl.claims(a, addr, true)) >= 3 })
	}
}
