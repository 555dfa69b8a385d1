//go:build linux

package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/cluster"
	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// All nodes are restarted one after the other, the holder among them, while clients
// fetch as fast as they are answered.
func TestRollingRestart(t *testing.T) {
	rig.Long(t, rig.WatchesClients)
	s := begin(t)
	w, err := s.Watch(clients)
	must(t, err)
	introduceClients(t, w)
	ctx, stop := context.WithCancel(t.Context())
	load := s.Load(ctx, 4)
	t.Cleanup(func() { stop(); load.Wait() })
	before, from := s.lapses(t), time.Now()
	for range pick(1, 10) {
		for _, n := range s.Nodes {
			s.retire(t, n)
			must(t, s.Start(n))
			s.well(t)
		}
	}
	r := w.Report(from, time.Now())
	for r.Clients < clients && time.Since(from) < pick(3*rig.Patience, 30*rig.Patience) { // until every client has come again
		r = w.Report(from, time.Now())
	}
	stop()
	load.Wait()
	t.Logf("%d more requests answered, %d not\n%s", load.Answered.Load(), load.Failed.Load(), r)
	must(t, r.Err)
	if r.Doubles > 0 || len(r.Strays) > 0 || r.Moved > 0 || r.Gap > gapLimit {
		t.Error("want one node answering at any time, and every client at its server")
	}
	fault{smooth: true}.judgeConnects(t, r, lab.Report{}, before, s.lapses(t))
	if r.Clients != clients {
		t.Errorf("%d clients came back, want all %d", r.Clients, clients)
	}
	if load.Answered.Load() == 0 {
		t.Error("there was no load")
	}
}

func TestRestartOfAll(t *testing.T) {
	s := begin(t)
	for _, n := range s.Nodes {
		// It may pass the leadership on while another node is quicker, but not once it holds.
		text := s.Pen(n).Log()
		_, after, _ := strings.Cut(text, `transferring the address reason="it does not know the settings yet"`)
		if strings.Contains(after, "the addresses are not held any more") && !strings.Contains(after, "called off") {
			t.Errorf("%s founded the cluster and gave the address away for nothing:\n%s", n.Name, text)
		}
	}
	before := s.servers(t)
	s.replicated(t)
	for _, n := range s.Nodes {
		s.Pen(n).Signal(syscall.SIGKILL)
	}
	for _, n := range s.Nodes {
		s.Pen(n).Wait(rig.Patience)
	}
	s.restart(t)
	s.well(t)
	for client, server := range s.servers(t) {
		if before[client] != server {
			t.Errorf("client %d: got %s, want %s as before", client, server, before[client])
		}
	}
}

// servers says who answers the first ten clients.
func (s *suite) servers(t testing.TB) (all []string) {
	t.Helper()
	for i := range 10 {
		all = append(all, s.visit(t, i))
	}
	time.Sleep(200 * time.Millisecond) // that they are known to all nodes
	return all
}

// replicated waits until the clients that have come are in the table of every node.
func (s *suite) replicated(t testing.TB) {
	t.Helper()
	for _, n := range s.Nodes {
		poll.Until(t, rig.Patience, func() bool { return strings.Contains(s.ask(t, n, "counters"), "\nclients_recent 0\n") }, func() string {
			return fmt.Sprintf("%s has clients that are not committed:\n%s", n.Name, s.ask(t, n, "counters"))
		})
	}
	count := regexp.MustCompile(`(?m)^clients \d+$`)
	var all []string
	poll.Until(t, rig.Patience, func() bool {
		all = nil
		for _, n := range s.Nodes {
			all = append(all, count.FindString(s.ask(t, n, "counters")))
		}
		return all[0] != "" && slices.Min(all) == slices.Max(all)
	}, func() string { return fmt.Sprintf("the nodes know %q", all) })
}

// visit says who answers a client. It comes again if a busy machine loses its connect.
func (s *suite) visit(t testing.TB, client int) (server string) {
	t.Helper()
	var err error
	poll.Until(t, rig.Patience, func() bool {
		server, _, err = s.Fetch(client)
		return err == nil
	}, func() string { return fmt.Sprint(err) })
	return server
}

func TestWrongKey(t *testing.T) {
	s := prepare(t)
	stranger := s.Nodes[2]
	key, err := stranger.Run(t.Context(), rig.Pen(t), "--genkey")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(stranger.Dir, "cluster.key"), []byte(key), 0o600))
	must(t, s.Start(s.Nodes...))
	if holder := s.holder(t); holder == stranger {
		t.Fatal("the stranger holds the address")
	}
	said := func() bool {
		text := s.ask(t, s.Nodes[0], "cluster")
		return strings.Contains(text, "key") && strings.Contains(text, stranger.Addr.String())
	}
	poll.Expect(t, rig.Patience, said, func() string {
		return fmt.Sprintf("status does not report the wrong key:\n%s", s.ask(t, s.Nodes[0], "cluster"))
	})
	s.says(t, s.Nodes[0], "key", stranger.Addr.String())
	s.says(t, stranger, "key")
}

func TestFileThatDiffers(t *testing.T) {
	s := prepare(t)
	other := s.Nodes[1]
	must(t, os.WriteFile(filepath.Join(other.Dir, "pen.cfg"), []byte(s.Config+"server 2 address 10.0.1.3 port 81\n"), 0o644))
	must(t, s.Start(s.Nodes...))
	s.well(t)
	for _, n := range s.Nodes {
		var st status
		poll.Expect(t, rig.Patience, func() bool { // it is told by gossip
			var err error
			st, err = s.status(t.Context(), n)
			must(t, err)
			return st.files() == 2
		}, func() string { return fmt.Sprintf("%s: want one file that differs from two: %+v", n.Name, st) })
	}
}

// Who holds the address of a new cluster first keeps it: that the others were ready
// a moment before, or heard of it later, is no reason to reset its first clients.
func TestFirstHolderStays(t *testing.T) {
	rig.Long(t, rig.MakesLoad)
	s := prepare(t)
	for range pick(10, 50) {
		must(t, s.Start(s.Nodes...))
		s.well(t)
		var held []string
		for _, n := range s.Nodes {
			if strings.Contains(s.Pen(n).Log(), "taking the addresses") {
				held = append(held, n.Name)
			}
		}
		// A busy machine may cost the first leader its lease; that is another reason.
		if text := s.ask(t, s.Nodes[0], "cluster"); len(held) > 1 && strings.Contains(text, ": "+cluster.ChangeTransfer) {
			t.Errorf("%v have held the address of a new cluster, want one:\n%s", held, text)
		}
		s.retire(t, s.Nodes...)
		for _, n := range s.Nodes {
			wipe(t, n)
		}
	}
}

// A new cluster begins at a level that does not know `hash machine`, and has it as soon as
// all nodes were heard.
func TestServicesOfANewClusterHaveHashMachine(t *testing.T) {
	s := prepare(t)
	must(t, s.Start(s.Nodes...))
	s.well(t)
	s.level(t, rig.NewestLevel)
	holder := s.holder(t)
	poll.Expect(t, rig.Patience, func() bool { return strings.Contains(s.ask(t, holder, "cluster", "log"), "hash machine") }, func() string {
		return fmt.Sprintf("got\n%s", s.ask(t, holder, "cluster", "log"))
	})
	if got := s.same(t, "diff"); got != "no difference" {
		t.Errorf("the file differs from what it has led to:\n%s", got)
	}
	s.ask(t, holder, "service", "web")
	matches(t, "a service that is added", s.same(t, "diff"), "service web hash machine ")
}

// Settings that keep data from going out in the clear do not wait for a node that is set up later.
func TestNewClusterHasItsWholeFileWhileANodeIsMissing(t *testing.T) {
	s := prepare(t)
	var err error
	s.Cluster, err = s.NewCluster(rig.Bin(t), "service safe", "listen 8080", "ssl_servers verify")
	must(t, err)
	must(t, s.Start(s.Nodes[:2]...))
	if got := s.ask(t, s.holder(t), "service", "safe", "ssl_servers"); got != "verify" {
		t.Errorf("ssl_servers: got %q, want verify", got)
	}
}
