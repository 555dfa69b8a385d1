//go:build linux

package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// exchange ends pen on a node in good order, and starts another build of it.
func (s *suite) exchange(t testing.TB, n *lab.Node, bin string) {
	t.Helper()
	s.Pen(n).Signal(syscall.SIGTERM)
	if status, ended := s.Pen(n).Wait(rig.Patience); !ended || status != 0 {
		t.Fatalf("%s: ended %t with status %d, want 0:\n%s", n.Name, ended, status, s.Pen(n).Log())
	}
	s.Install(n, bin)
	must(t, s.Start(n))
	s.serves(t)
}

// A cluster of the last release is upgraded node by node under load, goes back, and is upgraded again.
// What is new is used only when the state level has risen.
func TestRollingUpgrade(t *testing.T) {
	rig.Long(t, rig.WatchesClients)
	for _, c := range []struct {
		site releasedSite
		next order
		gate bool // the gate runs it too
	}{
		{releasedSite{nodes: 3}, holderFirst, true},
		{releasedSite{nodes: 3, stored: true}, holderLast, false},
		{releasedSite{nodes: 2}, holderLast, false},
		{releasedSite{nodes: 2, stored: true}, holderFirst, true},
	} {
		t.Run(c.site.String(), func(t *testing.T) {
			if !c.gate {
				tier.OnlyLong(t, "another combination")
			}
			upgrade(t, c.site, c.next)
		})
	}
}

// An order returns the node to exchange next, among those that are left.
type order func(s *suite, left []*lab.Node) *lab.Node

func holderFirst(s *suite, left []*lab.Node) *lab.Node {
	if holder := s.holder(s.t); slices.Contains(left, holder) {
		return holder
	}
	return left[0]
}

func holderLast(s *suite, left []*lab.Node) *lab.Node {
	holder := s.holder(s.t)
	for _, n := range left {
		if n != holder {
			return n
		}
	}
	return holder
}

// exchangeAll gives each node another build, and calls between while both builds run.
func (s *suite) exchangeAll(t testing.TB, bin string, next order, between func(done *lab.Node, left []*lab.Node)) {
	t.Helper()
	for left := slices.Clone(s.Nodes); len(left) > 0; {
		n := next(s, left)
		left = slices.DeleteFunc(left, func(o *lab.Node) bool { return o == n })
		s.exchange(t, n, bin)
		if between != nil && len(left) > 0 {
			between(n, left)
		}
	}
}

func upgrade(t *testing.T, site releasedSite, next order) {
	old, now := rig.LastRelease.Bin(t), rig.Bin(t)
	oldLevel, newLevel := strconv.Itoa(rig.LastRelease.Level), strconv.Itoa(rig.NewestLevel)
	s := site.begin(t)
	w, err := s.Watch(clients)
	must(t, err)
	ctx, stop := context.WithCancel(t.Context())
	load := s.Load(ctx, 2)
	t.Cleanup(load.Wait)
	t.Cleanup(stop)
	introduceClients(t, w)
	before, from := s.lapses(t), time.Now()

	// A change by either version reaches the other, and outlasts the next exchanges.
	timeout := "7"
	s.ask(t, s.Nodes[0], "service", "site", "timeout", timeout)
	keepsChange := func() {
		t.Helper()
		if got := s.same(t, "service", "site", "timeout"); got != timeout {
			t.Errorf("timeout: got %s, want %s", got, timeout)
		}
	}
	changes := 0
	changeByBoth := func(done *lab.Node, left []*lab.Node) {
		keepsChange()
		for _, by := range []*lab.Node{left[0], done} {
			changes++
			timeout = strconv.Itoa(7 + changes)
			s.ask(t, by, "service", "site", "timeout", timeout)
			keepsChange()
		}
	}

	s.exchangeAll(t, now, next, func(done *lab.Node, left []*lab.Node) {
		s.awaitStatus(t, done, rig.Patience, "\nstate level "+oldLevel+", and "+newLevel+" when all know it: ", left[0].Name+" knows up to "+oldLevel)
		changeByBoth(done, left)
	})
	waits := "state level " + oldLevel + ", and " + newLevel + " in 24 h, or now with `cluster level`"
	s.until(t, waits)
	s.exchangeAll(t, old, next, changeByBoth)
	s.level(t, rig.LastRelease.Level)
	s.exchangeAll(t, now, next, nil)
	s.until(t, waits)
	s.ask(t, s.Nodes[0], "cluster", "level")
	s.level(t, rig.NewestLevel)
	keepsChange()
	s.hasSettings(t, "drain_timeout 30", "service site on_down_after 30", "service site tracking 0")
	matches(t, "log", s.same(t, "cluster", "log"), ` at \S+: .*state level `+newLevel)

	must(t, w.Round())
	r := w.Report(from, time.Now())
	t.Log(r)
	must(t, r.Err)
	if r.Doubles > 0 || r.Moved > 0 || r.Gap > gapLimit {
		t.Error("want one node answering at any time, and every client at its server")
	}
	fault{smooth: true}.judgeConnects(t, r, lab.Report{}, before, s.lapses(t))
	stop()
	load.Wait()
	w.Stop()
	if load.Answered.Load() < 100 {
		t.Errorf("only %d of the load were answered, %d were not", load.Answered.Load(), load.Failed.Load())
	}
	s.same(t, "cluster", "digest")
	s.refusesTheLastRelease(t)
}

// refusesTheLastRelease checks that there is no way back at the newest level, and that both sides say so.
func (s *suite) refusesTheLastRelease(t testing.TB) {
	oldLevel, newLevel := strconv.Itoa(rig.LastRelease.Level), strconv.Itoa(rig.NewestLevel)
	last := s.others(s.holder(t))[0]
	s.Pen(last).Signal(syscall.SIGTERM)
	s.Pen(last).Wait(rig.Patience)
	s.Install(last, rig.LastRelease.Bin(t))
	must(t, s.Start(last))
	status, ended := s.Pen(last).Wait(rig.Patience)
	want := "the cluster uses state level " + newLevel + ", and this program knows up to " + oldLevel + ": install a version that knows it"
	if !ended || status == 0 || !strings.Contains(s.Pen(last).Log(), want) {
		t.Errorf("ended %t with status %d, want %q:\n%s", ended, status, want, s.Pen(last).Log())
	}
	must(t, os.RemoveAll(last.DataDir())) // as a new node
	must(t, s.Start(last))
	want = "state level " + newLevel + " is in use, " + last.Name + " knows up to " + oldLevel + ": install a newer version there"
	s.awaitStatus(t, s.holder(t), rig.Patience, want)
	s.says(t, last, want)
}

// A new cluster with an older founder stays at that node's level.
func TestNewClusterBesideTheLastRelease(t *testing.T) {
	rig.Slow(t)
	released := rig.LastRelease.Bin(t) // built before other tests run beside this one
	s := prepare(t)
	old := s.Nodes[1]
	s.Install(old, released)
	must(t, s.Start(s.Nodes[:2]...))
	s.holder(t) // the two have founded the cluster
	must(t, s.Start(s.Nodes[2]))
	s.well(t)
	s.awaitStatus(t, s.Nodes[0], rig.Patience, fmt.Sprintf("\nstate level %d, and %d when all know it: %s knows", rig.LastRelease.Level, rig.NewestLevel, old.Name))
	s.hasSettings(t, "clients_max 100000")
}

// In a cluster, too, a saved file restores the settings. The defaults of newer keywords, which it
// stands for, need no newer state level.
func TestSavedFileRestoresBesideTheLastRelease(t *testing.T) {
	rig.Slow(t)
	released := rig.LastRelease.Bin(t) // built before other tests run beside this one
	s := prepare(t)
	n, other := s.Nodes[0], s.Nodes[2]
	s.Install(other, released)
	must(t, s.Start(s.Nodes...))
	s.well(t)
	s.awaitStatus(t, n, rig.Patience, fmt.Sprint("\nstate level ", rig.LastRelease.Level))
	saved, before := filepath.Join(n.Dir, "saved"), s.ask(t, n, "config")
	s.ask(t, n, "write", saved)
	for _, line := range []string{"timeout 11", "no hash", "acl 1 deny 10.0.0.0/8", "client_acl 1", "conn_max 70", "health tcp"} {
		s.ask(t, other, strings.Fields(line)...)
	}
	s.ask(t, n, "include", saved)
	if got := s.ask(t, n, "config"); got != before {
		t.Errorf("got\n%s\nwant\n%s", got, before)
	}
}

// A program that could not open the state would fail at each start. The running one stays.
func TestUpgradeToAnOlderLevelIsRefused(t *testing.T) {
	rig.Slow(t)
	s := prepare(t)
	n, bin := s.Nodes[0], rig.Dir(t)
	install := func(from string) {
		t.Helper()
		if out, err := exec.Command("install", filepath.Join(from, "pen"), bin).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	install(rig.Bin(t))
	s.Install(n, bin)
	must(t, s.Start(s.Nodes...))
	s.well(t)
	s.level(t, rig.NewestLevel)
	last := rig.LastRelease
	install(last.Bin(t))
	s.refuses(t, n, "upgrade", "is version "+last.Version, fmt.Sprintf(", which knows state levels up to %d, and the state is at level %d", last.Level, rig.NewestLevel))
	s.well(t)
	if _, ended := s.Pen(n).Wait(0); ended || strings.Count(s.Pen(n).Log(), "pen serves") != 1 {
		t.Errorf("%s has not gone on:\n%s", n.Name, s.Pen(n).Log())
	}
}

// until waits until every node has a line that begins like this in what it says of the cluster.
func (s *suite) until(t testing.TB, line string) {
	t.Helper()
	var last string
	poll.Until(t, rig.Patience, func() bool {
		for _, n := range s.Nodes {
			text, err := s.Ask(t.Context(), n, "cluster")
			if last = n.Name + " says " + text + errText(err); !strings.Contains(text, "\n"+line) {
				return false
			}
		}
		return true
	}, func() string { return fmt.Sprintf("not all say %q: %s", line, last) })
}

// Three nodes that are told in the same second restart one after the other, the holder too, and the
// address is served all the time.
func TestUpgradeTogether(t *testing.T) {
	rig.Slow(t)
	s := begin(t)
	starts := func(n *lab.Node) int { return strings.Count(s.Pen(n).Log(), "pen serves") }
	var asked sync.WaitGroup
	for _, n := range s.Nodes {
		if got := starts(n); got != 1 {
			t.Fatalf("%s has started %d times", n.Name, got)
		}
		asked.Go(func() {
			if text, err := s.Ask(t.Context(), n, "upgrade"); err != nil || !strings.Contains(text, "restarts with the new program") && !strings.Contains(text, "upgrade waits: ") {
				t.Errorf("%s: %q, %v", n.Name, text, err)
			}
		})
	}
	asked.Wait()
	waits := map[string]bool{}
	allDone := func() bool {
		away, done := 0, 0
		for _, n := range s.Nodes {
			text, err := s.Ask(t.Context(), n, "cluster")
			if err != nil {
				away++
			}
			if _, why, ok := strings.Cut(text, "\nupgrade waits: "); ok {
				why, _, _ = strings.Cut(why, "\n")
				waits[why] = true
			}
			if starts(n) == 2 {
				done++
			}
		}
		if away > 1 {
			t.Errorf("%d nodes are away at once", away)
		}
		return done == len(s.Nodes)
	}
	// At a fixed pace, since a node is away for a moment only.
	poll.Expect(t, 3*time.Minute, allDone, func() (report string) {
		for _, n := range s.Nodes {
			report += fmt.Sprintf("%s has started %d times\n", n.Name, starts(n))
		}
		return report
	}, poll.Every(3*time.Millisecond))
	if len(waits) == 0 {
		t.Error("nobody has waited")
	}
	t.Log("upgrades have waited: ", waits)
	s.well(t)
}

// A file that was good when the upgrade was asked for has a mistake when the node's turn comes.
func TestUpgradeThatWaitsChecksAgain(t *testing.T) {
	rig.Slow(t)
	s := begin(t)
	others := s.others(s.holder(t))
	n, away := others[0], others[1]
	says := func(want string) {
		t.Helper()
		poll.Until(t, time.Minute, func() bool { return strings.Contains(s.ask(t, n, "cluster"), want) }, func() string {
			return fmt.Sprintf("want %q in\n%s", want, s.ask(t, n, "cluster"))
		})
	}
	s.Pen(away).Signal(syscall.SIGTERM)
	s.Pen(away).Wait(rig.Patience)
	says("2 of 3 alive")
	matches(t, "upgrade", s.ask(t, n, "upgrade"), "^upgrade waits")
	rig.WriteFile(t, n.Dir, "pen.cfg", s.Config+"lissen 81\n")
	must(t, s.Start(away))
	says("lissen")
	rig.WriteFile(t, n.Dir, "pen.cfg", s.Config)
	poll.Expect(t, time.Minute, func() bool { return strings.Count(s.Pen(n).Log(), "pen serves") == 2 }, "no restart with the mended file")
}
