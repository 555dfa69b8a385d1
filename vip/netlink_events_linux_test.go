package vip

import (
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

func TestEventsThatWakeUs(t *testing.T) {
	vm, err := bpf.NewVM(eventFilter([]netip.Addr{vip4, vip4b, vip6}))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		kind int
		addr string
		want bool
	}{
		{unix.RTM_NEWADDR, vip4.String(), true},
		{unix.RTM_DELADDR, vip4b.String(), true},
		{unix.RTM_DELADDR, vip6.String(), true},
		{unix.RTM_NEWADDR, "10.200.0.1", false},
		{unix.RTM_DELADDR, "fd00:200::1", false},
		{unix.RTM_NEWLINK, "10.200.0.1", true},
	} {
		req := nl.NewNetlinkRequest(c.kind, 0)
		addrAttributes(req, netip.MustParseAddr(c.addr), netip.Addr{}, 2, 24, 0, 0)
		req.AddData(nl.NewRtAttr(unix.IFA_LABEL, nl.ZeroTerminated("eth0")))
		if n, err := vm.Run(req.Serialize()); err != nil || n > 0 != c.want {
			t.Errorf("event %d about %s: %d bytes, %v; want it let through: %t", c.kind, c.addr, n, err, c.want)
		}
	}
}
