package vip

import (
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
)

// A labelled address is still ours: it follows a change of the label, and the guard removes it.
func TestLabel(t *testing.T) {
	a := newLab(t).host(11)
	labelIs := func(want string) {
		t.Helper()
		eventually(t, "the label "+want, func() bool {
			list, _ := a.nl.AddrList(nil, netlink.FAMILY_V4)
			for _, k := range list {
				if k.IP.String() == vip4.String() {
					return k.Label == want
				}
			}
			return false
		})
	}
	a.start("10.9.0.100/24 label eth0:1")
	a.hold(1, patienceOfTests)
	labelIs("eth0:1")
	a.ask(line{Do: "addresses", Vips: []string{"10.9.0.100/24"}})
	labelIs("eth0")
	a.ask(line{Do: "addresses", Vips: []string{"10.9.0.100/24 label eth0:db"}})
	labelIs("eth0:db")

	killed := time.Now()
	a.signal(syscall.SIGKILL)
	eventually(t, "the address gone", func() bool { return !a.has(vip4) })
	if took := time.Since(killed); took > lifetime-renewal {
		t.Errorf("the address expired after %v; the guard did not remove it", took)
	}
}
