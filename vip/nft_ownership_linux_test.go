package vip

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"

	"pen/internal/base/wait"
	"pen/test/lib/signals"
)

// inside runs f in the host's namespace, where it plays another process of that machine.
func (h *host) inside(f func()) {
	h.t.Helper()
	inThread(func() {
		must(h.t, setns(h))
		f()
	})
}

// leaveTable leaves a closed fence on the host, as a killed process does.
func (h *host) leaveTable(name string, addrs ...netip.Addr) {
	h.t.Helper()
	h.inside(func() {
		f := newFence(name, addrs, time.Second)
		defer f.disconnect()
		must(h.t, f.build(0, false))
	})
}

// runTable is leaveTable for a process that keeps running.
func (h *host) runTable(name string, addrs ...netip.Addr) {
	h.t.Helper()
	h.inside(func() {
		claim, err := lockTable(name)
		must(h.t, err)
		h.t.Cleanup(claim.release)
	})
	h.leaveTable(name, addrs...)
}

// fenced returns the addresses of each fence on the host.
func (h *host) fenced() map[string][]netip.Addr {
	all := map[string][]netip.Addr{}
	h.inside(func() {
		for _, t := range listFenceTables() {
			all[t.name] = t.addrs
		}
	})
	return all
}

func (h *host) wantTables(want ...string) {
	h.t.Helper()
	tables, err := h.nft().ListTablesOfFamily(nftables.TableFamilyINet)
	must(h.t, err)
	var got []string
	for _, t := range tables {
		got = append(got, t.Name)
	}
	// A listing that overlaps the replacement of a table has both the old one and the new one.
	if got = slices.Compact(slices.Sorted(slices.Values(got))); !slices.Equal(got, want) {
		h.t.Errorf("tables %q, want %q", got, want)
	}
}

func TestStaleTablesAreRemoved(t *testing.T) {
	l := newLab(t)
	a := l.host(11)
	cl := l.listen(vip4, vip6)
	a.leaveTable("pen_four", vip4)
	a.leaveTable("pen_six", vip6)
	a.leaveTable("pen_unrelated", vip4b)
	c := a.nft()
	c.AddTable(&nftables.Table{Name: "pen_firewall", Family: nftables.TableFamilyINet})
	must(t, c.Flush())

	a.start("10.9.0.100/24")
	a.wantTables("pen_firewall", "pen_lab", "pen_six", "pen_unrelated")
	a.holdLong(1, held)
	cl.answersAfter(t, a, vip4, time.Now())

	if w := a.ask(line{Do: "addresses", Vips: []string{"10.9.0.100/24", "fd00:9::100/64"}}); w.Err != "" {
		t.Fatal(w.Err)
	}
	cl.answersAfter(t, a, vip6, time.Now())
	a.wantTables("pen_firewall", "pen_lab", "pen_unrelated")
}

func TestRemoveLeftoversOfAnyName(t *testing.T) {
	a := newLab(t).host(11)
	a.runTable("pen_lab", vip4b)
	a.leaveTable("pen_lab.2", vip6)
	a.leaveTable("pen_old", vip4)
	a.inside(func() {
		_, err := RemoveLeftovers(line{Name: "lab", Vips: []string{"10.9.0.100/24"}}.config())
		must(t, err)
	})
	a.wantTables("pen_lab")
}

func TestAddressOfAnotherRunningCluster(t *testing.T) {
	a := newLab(t).host(11)
	a.runTable("pen_other", vip4)
	const want = "vip 10.9.0.100: a running pen of another cluster has this address (nftables table pen_other)"
	for _, do := range []string{"check", "config"} {
		if w := a.ask(line{Do: do, Name: "lab", Vips: []string{"10.9.0.100/24"}}); !strings.Contains(w.Err, want) {
			t.Errorf("%s: %q, want %q", do, w.Err, want)
		}
	}
	if w := a.ask(line{Do: "check", Name: "other", Vips: []string{"10.9.0.100/24"}}); w.Err != "" {
		t.Errorf("check of the running cluster itself: %q", w.Err)
	}
	a.wantTables("pen_other")
}

func TestClustersOfOneNameHaveTheirOwnTables(t *testing.T) {
	l := newLab(t)
	a := l.host(11)
	cl := l.listen(vip4)
	a.runTable("pen_lab", vip4b)
	a.start("10.9.0.100/24")
	a.holdLong(1, held)
	cl.answersAfter(t, a, vip4, time.Now())
	if got := a.fenced(); !slices.Equal(got["pen_lab"], []netip.Addr{vip4b}) || !slices.Equal(got["pen_lab.2"], []netip.Addr{vip4}) {
		t.Errorf("fences %v", got)
	}
	if w := a.ask(line{Do: "quit"}); w.Err != "" {
		t.Error(w.Err)
	}
	a.wantTables("pen_lab")
}

// A table that alone silences the address of a killed process is not given to another cluster.
func TestTableOfAnAddressThatRemainsIsNotFree(t *testing.T) {
	a := newLab(t).host(11)
	a.start("10.9.0.100/24")
	a.holdLong(1, held)
	guard := a.guardPid()
	must(t, signals.Send(syscall.SIGSTOP, guard))
	t.Cleanup(func() { syscall.Kill(guard, syscall.SIGKILL) })
	a.signal(syscall.SIGKILL)
	a.inside(func() {
		ctx, cancel := context.WithTimeout(t.Context(), patienceOfTests)
		defer cancel()
		must(t, wait.Until(ctx, time.Millisecond, func() bool { return !isClaimed("pen_lab") }))
		claim, err := claimTable("lab")
		must(t, err)
		defer claim.release()
		if claim.name != "pen_lab.2" && a.has(vip4) {
			t.Errorf("claimed %s, want pen_lab.2", claim.name)
		}
	})
}

// A table that is replaced by one of the same form has the same handles.
func TestReplacedTableIsRestored(t *testing.T) {
	a := newLab(t).host(11)
	a.start("10.9.0.100/24")
	a.inside(func() {
		f := newFence("pen_lab", []netip.Addr{vip4b}, time.Second)
		defer f.disconnect()
		must(t, f.flush(f.addTables))
	})
	a.until("repaired", func(s State) bool { return s.Repaired > 0 })
	eventually(t, "the rules for its own address", func() bool { return slices.Equal(a.fenced()["pen_lab"], []netip.Addr{vip4}) })
}
