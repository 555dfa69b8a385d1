//go:build linux

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// ownDisks gives every node a file system of its own, and starts them.
func ownDisks(t *testing.T, more ...string) *suite {
	t.Helper()
	s := prepare(t, append([]string{"no hash"}, more...)...)
	for _, n := range s.Nodes {
		must(t, n.Disk())
	}
	must(t, s.Start(s.Nodes...))
	s.well(t)
	return s
}

// TestDiskStalls: the file system of the holder takes no write for some seconds.
// Clients are answered as before until another node, two to three seconds later,
// takes the address; none of them is refused or left alone before.
func TestDiskStalls(t *testing.T) {
	rig.Long(t, rig.MeasuresTime)
	const stall = 4 * time.Second
	s := ownDisks(t)
	w, err := s.Watch(clients)
	must(t, err)
	time.Sleep(2500 * time.Millisecond) // what is usual
	old := s.holder(t)
	began := time.Now()
	t.Cleanup(func() { time.Sleep(time.Until(began.Add(stall + time.Second))) }) // nothing frozen is left behind
	must(t, old.Stall(stall))
	frozen := time.Now()
	s.visit(t, clients+1) // a new client needs the disk; the returning ones do not
	poll.Until(t, 8*time.Second, func() bool { return s.holder(t) != old }, func() string {
		return fmt.Sprintf("%s still holds the address: %s", old.Name, s.ask(t, old, "cluster"))
	})
	took := time.Since(frozen)
	// The write that was to be the next began up to half a second after the stall.
	if took < 1500*time.Millisecond || took > 3500*time.Millisecond {
		t.Errorf("another node holds the address after %v, want two to three seconds", took)
	}
	if !strings.Contains(s.ask(t, s.holder(t), "cluster"), "disk: a ") {
		t.Errorf("status does not say why: %s", s.ask(t, s.holder(t), "cluster"))
	}
	median, p95, n, lost := w.Latency(frozen.Add(-2*time.Second), frozen)
	median2, p952, n2, lost2 := w.Latency(frozen, frozen.Add(min(took-200*time.Millisecond, 1900*time.Millisecond)))
	t.Logf("another node holds the address after %v; answers before: median %v, p95 %v (%d, %d without); during the stall: median %v, p95 %v (%d, %d without)",
		took.Round(time.Millisecond), median, p95, n, lost, median2, p952, n2, lost2)
	if lost2 > lost {
		t.Errorf("%d of %d clients were not answered before the address had moved", lost2, n2+lost2)
	}
	// The machine is busy with other tests; a client that waited for the disk would
	// have waited for seconds.
	if p952 > 3*p95+20*time.Millisecond || n2 < 100 {
		t.Errorf("during the stall: %d answers, p95 %v, want about %v", n2, p952, p95)
	}
	time.Sleep(time.Until(frozen.Add(stall)))
	poll.Expect(t, 10*time.Second, func() bool { return fit(s.ask(t, old, "cluster"), old.Name) }, func() string {
		return fmt.Sprintf("it does not notice that its disk works: %s", s.ask(t, old, "cluster"))
	})
	s.well(t)
}

// newcomers are clients that come for the first time.
const newcomers = 12

// place has newcomers served, and returns who was sent where through that node.
func (s *suite) place(t *testing.T, through *lab.Node) map[int]string {
	t.Helper()
	placed := map[int]string{}
	for i := range newcomers {
		server, n, err := s.Fetch(i)
		must(t, err)
		if n == through {
			placed[i] = server
		}
	}
	return placed
}

// keepTheirServers fails the test if one of them is sent elsewhere now.
func (s *suite) keepTheirServers(t *testing.T, placed map[int]string) {
	t.Helper()
	for i := newcomers - 1; i >= 0; i-- { // in another order: whose turn it is says nothing
		if server, _, err := s.Fetch(i); placed[i] != "" && server != placed[i] {
			t.Errorf("client %d was at %s and is sent to %s (%v)", i, placed[i], server, err)
		}
	}
}

// TestStopWhileTheDiskIsReadOnly: the holder is ended before it has found out about its disk. It
// can not transfer the leadership, and lets the address go; its last clients keep their servers.
func TestStopWhileTheDiskIsReadOnly(t *testing.T) {
	s := ownDisks(t)
	old := s.holder(t)
	must(t, old.ReadOnly())
	placed := s.place(t, old)
	s.Pen(old).Signal(unix.SIGTERM)
	poll.Until(t, 10*time.Second, func() bool { return s.holder(t) != old }, func() string {
		return fmt.Sprintf("%s still holds the address", old.Name)
	})
	t.Logf("%d clients came before", len(placed))
	s.keepTheirServers(t, placed)
}

// TestDiskReadOnly: the kernel finds an error in the file system of the holder and
// takes no write any more. Clients that come now for the first time keep their servers on
// the next holder, though nothing of them can be committed.
func TestDiskReadOnly(t *testing.T) {
	s := ownDisks(t)
	old := s.holder(t)
	began := time.Now()
	must(t, old.ReadOnly())
	placed := s.place(t, old)
	poll.Until(t, 10*time.Second, func() bool { return s.holder(t) != old }, func() string {
		return fmt.Sprintf("%s still holds the address: %s", old.Name, s.ask(t, old, "cluster"))
	})
	t.Logf("another node holds the address after %v; %d clients came before", time.Since(began).Round(time.Millisecond), len(placed))
	s.keepTheirServers(t, placed)
	const want = "disk read-only: "
	poll.Expect(t, 5*time.Second, func() bool { return strings.Contains(s.ask(t, s.holder(t), "cluster"), want) }, func() string {
		return fmt.Sprintf("status does not say %q: %s", want, s.ask(t, s.holder(t), "cluster"))
	})
	// As an operator does it: repair, mount, start again.
	s.Pen(old).Signal(unix.SIGKILL)
	poll.Until(t, 5*time.Second, func() bool { _, ended := s.Pen(old).Wait(0); return ended }, "it does not end")
	must(t, old.Repair())
	must(t, s.Start(old))
	s.well(t)
}
