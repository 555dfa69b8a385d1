//go:build linux

package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

const day = 24 * time.Hour

// settable is a directory with a pen whose clock can be set.
func settable(t testing.TB) string {
	t.Helper()
	tier.OnlyLong(t, "needs a build with a settable clock")
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o755))
	must(t, lab.BuildWithClock(t.Context(), "-ldflags=-s -w", "-o", dir, "pen/cmd/..."))
	return dir
}

// make prebuild runs this test first, so that the others find the compiled packages in the cache.
func TestPrebuildSettableClock(t *testing.T) {
	rig.Long(t, rig.MakesLoad)
	if out, err := exec.Command(filepath.Join(settable(t), "pen"), "--version").CombinedOutput(); err != nil {
		t.Errorf("without a clock file: %v\n%s", err, out)
	}
}

// TestClockIsSet: somebody sets the clocks of nodes that run, a day ahead and a day
// back. The address stays, what is to hold for an hour holds, what is to end ends, and
// the next holder, whose clock is another, goes on with all that.
func TestClockIsSet(t *testing.T) {
	rig.Long(t, rig.WatchesClients)
	bin := settable(t)
	s := prepare(t, "no hash", "tracking 3600")
	for _, n := range s.Nodes {
		s.Install(n, bin)
		must(t, n.SetClock(0))
	}
	must(t, s.Start(s.Nodes...))
	s.well(t)
	holder := s.holder(t)
	left := s.Servers[2].Name
	s.ask(t, holder, "server", "2", "blacklist", "3600")
	w, err := s.Watch(clients)
	must(t, err)
	introduceClients(t, w)
	fresh := clients
	visit := func() (server string) { // of a client that nobody knows
		t.Helper()
		fresh++
		return s.visit(t, fresh)
	}
	lapses, from := s.lapses(t), time.Now()
	for _, c := range []struct {
		what  string
		node  *lab.Node
		ahead time.Duration
	}{
		{"the holder's, a day ahead", holder, day},
		{"the holder's, right again", holder, 0},
		{"the holder's, a day back", holder, -day},
		{"another's, a day ahead", s.others(holder)[0], day},
		{"another's, a day back", s.others(holder)[1], -day},
	} {
		must(t, c.node.SetClock(c.ahead))
		poll.Until(t, rig.Patience, func() bool {
			var seen struct{ Now time.Time }
			must(t, json.Unmarshal([]byte(s.ask(t, c.node, "cluster", "json")), &seen))
			return time.Until(seen.Now.Add(-c.ahead)).Abs() < time.Minute
		}, func() string { return fmt.Sprintf("%s: pen does not see it", c.what) })
		s.ask(t, c.node, "timeout", "7")
		time.Sleep(500 * time.Millisecond)
		for range 4 {
			if visit() == left {
				t.Errorf("%s: a client comes to %s, which is to be left alone for an hour", c.what, left)
			}
		}
		for _, n := range s.Nodes {
			if text := s.ask(t, n, "cluster"); regexp.MustCompile(`\d+h|-\d+(\.\d+)?m?s`).MatchString(text) {
				t.Errorf("%s: %s tells of an age that nothing has:\n%s", c.what, n.Name, text)
			}
		}
	}
	r := w.Report(from, time.Now())
	t.Log(r)
	must(t, r.Err)
	if busy := held(r, lapses, s.lapses(t)); r.Doubles > 0 || r.Moved > 0 || !busy && (len(r.Owners) != 1 || r.Gap-r.Stall > 300*time.Millisecond) {
		t.Error("want the address where it was, and every client at its server")
	}

	s.Pen(holder).Signal(syscall.SIGKILL)
	s.Pen(holder).Wait(rig.Patience)
	must(t, s.Start(holder))
	s.well(t)
	if visit() == left {
		t.Errorf("after a failover a client comes to %s, which is to be left alone for an hour", left)
	}
	next := s.holder(t)
	s.ask(t, next, "server", "2", "blacklist", "1")
	must(t, next.SetClock(-2*day))
	back := false
	for range 20 {
		time.Sleep(100 * time.Millisecond)
		back = back || visit() == left
	}
	if !back {
		t.Errorf("no client comes to %s, which was to be left alone for a second", left)
	}
	r = w.Report(from, time.Now())
	if r.Doubles > 0 || r.Moved > 0 {
		t.Errorf("after a failover: %v", r)
	}
	w.Stop()
	s.same(t, "cluster", "digest")
}

// TestChecksWhileTheClockIsSet: servers are checked as before, none is down for it, and one that
// hangs is found.
func TestChecksWhileTheClockIsSet(t *testing.T) {
	rig.Slow(t)
	bin := settable(t)
	s := prepare(t, "health http /")
	for _, n := range s.Nodes {
		s.Install(n, bin)
		must(t, n.SetClock(0))
	}
	must(t, s.Start(s.Nodes...))
	s.well(t)
	s.level(t, rig.NewestLevel)
	holder := s.holder(t)
	checks := func() (n int) {
		_, text, _ := strings.Cut("\n"+s.ask(t, holder, "counters"), "\nhealth_checks ")
		_, _ = fmt.Sscan(text, &n)
		return n
	}
	failed := func() int { return strings.Count(s.ask(t, holder, "servers"), " state failed ") }
	for _, ahead := range []time.Duration{day, 0, -day, 0} {
		must(t, holder.SetClock(ahead))
		from := checks()
		poll.Expect(t, 3*rig.Patience, func() bool { return checks() > from+3*len(s.Servers) }, func() string {
			return fmt.Sprintf("%v ahead: nobody is checked", ahead)
		})
		if n := failed(); n > 0 {
			t.Errorf("%v ahead: %d servers are down", ahead, n)
		}
		s.Servers[0].Hang()
		poll.Expect(t, 3*rig.Patience, func() bool { return failed() == 1 }, func() string {
			return fmt.Sprintf("%v ahead: a server that hangs is not found", ahead)
		})
		must(t, s.Servers[0].Resume())
		poll.Expect(t, 3*rig.Patience, func() bool { return failed() == 0 }, func() string {
			return fmt.Sprintf("%v ahead: a server that is back is not found", ahead)
		})
	}
}
