package vip

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestAddressesChangeWhileTheyAreHeld: one that stays notices nothing, one that goes is gone, and
// one that is new is held like the others, also when the holder is killed.
func TestAddressesChangeWhileTheyAreHeld(t *testing.T) {
	l := newLab(t)
	a := l.host(11)
	cl := l.listen(vip4, vip4b, vip6)
	a.start("10.9.0.100/24", "fd00:9::100/64")
	a.hold(1, time.Second)
	a.until("held", held)
	cl.answersAfter(t, a, vip6, time.Now())

	if w := a.ask(line{Do: "addresses", Vips: []string{"10.9.0.100/24", "192.0.2.1/24"}}); !strings.Contains(w.Err, "192.0.2.1") {
		t.Errorf("an address without an interface: %q", w.Err)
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
	eventually(t, "rules of the present addresses alone", func() bool { return ruleCount(t, a.nft()) == 6 })

	must(t, a.cmd.Process.Signal(syscall.SIGKILL))
	eventually(t, "the guard has taken both", func() bool { return !a.has(vip4) && !a.has(vip4b) })
}
