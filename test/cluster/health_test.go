//go:build linux

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// The holder asks the servers, all nodes tell what it has found, and who takes over begins
// with that: no client meets a server that hangs. The program of notify_servers is run once for
// each change, by whichever node has the clients.
func TestNewHolderKnowsWhichServersAreDown(t *testing.T) {
	program := rig.WriteFile(t, rig.Dir(t), "tell", "#!/bin/sh\necho \"$@\" >> told\n") // where pen runs
	must(t, os.Chmod(program, 0o755))
	s := begin(t, "health http /", "roundrobin", "notify_servers "+program)
	s.level(t, rig.NewestLevel)
	bad := s.Servers[0]
	bad.Hang()
	said := " state failed since "
	for _, n := range s.Nodes {
		poll.Until(t, rig.Patience, func() bool {
			text := s.ask(t, n, "servers")
			return strings.Count(text, said) == 1 && strings.Contains(text, "no_answer_in_1_s")
		}, func() string { return fmt.Sprintf("%s: %s", n.Name, s.ask(t, n, "servers")) })
	}
	holder := s.holder(t)
	// The program runs beside all that, and a holder that is killed does not start it any more.
	poll.Until(t, rig.Patience, func() bool {
		text, _ := os.ReadFile(filepath.Join(holder.Dir, "told"))
		return len(text) > 0
	}, func() string { return fmt.Sprintf("%s has not run the program", holder.Name) })
	s.Pen(holder).Signal(syscall.SIGKILL)
	meets := func(n int) (names []string) {
		for i := range n {
			began := time.Now()
			for {
				name, _, err := s.Fetch(i)
				if err == nil {
					names = append(names, name)
					break
				}
				if time.Since(began) > 10*time.Second {
					t.Fatal(err)
				}
			}
		}
		return names
	}
	if names := meets(12); strings.Contains(strings.Join(names, " "), bad.Name) {
		t.Errorf("clients have met %s: %v", bad.Name, names)
	}
	next := s.holder(t)
	if text := s.ask(t, next, "servers"); !strings.Contains(text, said) {
		t.Errorf("%s has forgotten it: %s", next.Name, text)
	}
	must(t, bad.Resume())
	poll.Expect(t, rig.Patience, func() bool { return !strings.Contains(s.ask(t, next, "servers"), said) }, func() string {
		return fmt.Sprintf("%s: %s", next.Name, s.ask(t, next, "servers"))
	})
	notified := func() (all string) {
		for _, n := range []*lab.Node{holder, next} {
			text, _ := os.ReadFile(filepath.Join(n.Dir, "told"))
			all += n.Name + ": " + string(text)
		}
		return all
	}
	want := holder.Name + ": default 0 down accepted, no answer in 1 s\n" + next.Name + ": default 0 up passes its health checks\n"
	poll.Expect(t, rig.Patience, func() bool { return notified() == want }, func() string {
		return fmt.Sprintf("notified\n%s\nwant\n%s", notified(), want)
	})
}
