package vip

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/internal/host/neigh"
)

// TestAddressesChangeWhileTheyAreHeld: one that stays notices nothing, one that goes is gone, and
// one that is new is held like the others, also when the holder is killed.
func TestAddressesChangeWhileTheyAreHeld(t *testing.T) {
	l := newLab(t)
	a := l.host(11)
	cl := l.listen(vip4, vip4b, vip6)
	a.startSteady("10.9.0.100/24", "fd00:9::100/64")
	a.holdLong(1, held)
	cl.answersAfter(t, a, vip6, time.Now())

	if w := a.ask(line{Do: "addresses", Vips: []string{"10.9.0.100/24", "192.0.2.1/24"}}); !strings.Contains(w.Err, "192.0.2.1") {
		t.Errorf("an address without an interface: %q", w.Err)
	}
	if w := a.ask(line{Do: "addresses", Vips: []string{"10.9.0.100/24 dev eth9"}}); !strings.Contains(w.Err, "no interface eth9") {
		t.Errorf("a mistyped interface: got %q, want a refusal", w.Err)
	}
	began := time.Now()
	if w := a.ask(line{Do: "addresses", Vips: []string{"10.9.0.101/24", "10.9.0.100/24"}}); w.Err != "" {
		t.Fatal(w.Err)
	}
	eventually(t, "the new address and not the old one", func() bool { return a.has(vip4b) && !a.has(vip6) })
	eventually(t, "an announcement", func() bool { return len(cl.claims(a, vip4b, true)) > 0 })
	cl.answersAfter(t, a, vip4b, time.Now())
	s := a.until("held", held)
	if s.Readded > 0 || s.Lapsed > 0 || s.Repaired > 0 || s.Since.After(began) {
		t.Errorf("the address that stays was touched: %+v", s)
	}
	eventually(t, "rules of the present addresses alone", func() bool { return ruleCount(t, a.nft()) == 14 })

	must(t, a.cmd.Process.Signal(syscall.SIGKILL))
	eventually(t, "the guard has taken both", func() bool { return !a.has(vip4) && !a.has(vip4b) })
}

// TestFamiliesChangeWhileHeld goes through every change between IPv4, IPv6 and both on one
// interface. Each new address is announced, answered for and defended.
func TestFamiliesChangeWhileHeld(t *testing.T) {
	const four, six = "10.9.0.100/24", "fd00:9::100/64"
	l := newLab(t)
	a := l.host(11)
	cl := l.listen(vip4, vip6)
	a.start(four)
	a.holdLong(1, held)
	before := []string{four}
	for i, vips := range [][]string{{four, six}, {six}, {four}, {six}, {four, six}, {four}} {
		began := time.Now()
		if w := a.ask(line{Do: "addresses", Vips: vips}); w.Err != "" {
			t.Fatal(w.Err)
		}
		eventually(t, fmt.Sprint("exactly ", vips), func() bool {
			return a.has(vip4) == slices.Contains(vips, four) && a.has(vip6) == slices.Contains(vips, six)
		})
		for _, text := range vips {
			if slices.Contains(before, text) {
				continue
			}
			addr := netip.MustParsePrefix(text).Addr()
			eventually(t, "an announcement of "+text, func() bool {
				return slices.ContainsFunc(cl.claims(a, addr, true), func(h heard) bool { return h.At.After(began) })
			})
			cl.answersAfter(t, a, addr, time.Now())

			rival := net.HardwareAddr{2, 0, 0, 0, 9, byte(i)}
			claim, err := neigh.Gratuitous(rival, addr)
			must(t, err)
			cl.send(claim)
			a.until("in conflict over "+text, func(s State) bool {
				return slices.ContainsFunc(s.Conflicts, func(c Conflict) bool { return c.MAC == rival.String() })
			})
		}
		before = vips
	}
}
