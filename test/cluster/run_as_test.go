//go:build linux

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

func TestProgramsRunAsOtherUsers(t *testing.T) {
	dir := rig.Dir(t)
	script := filepath.Join(dir, "script")
	lines := func(argument string) string {
		return fmt.Sprintf("track exec %s %s\ntrack_timeout 20\ntrack_run_as root\nnotify %[1]s\nnotify_run_as root", script, argument)
	}
	s := addressOnly(t, 1, lines("first"))
	n := s.Nodes[0]
	must(t, rig.WriteProgram(script, []byte("#!/bin/sh\necho $(id -un) $PPID >$0.$1\n")))
	must(t, os.Chmod(dir, 0o700))
	must(t, os.Chmod(s.Dir, 0o755))
	ranAsRoot := func(argument string) (helper int) {
		t.Helper()
		poll.Until(t, rig.Patience, func() bool {
			text, _ := os.ReadFile(script + "." + argument)
			helper, _ = strconv.Atoi(strings.TrimSpace(strings.TrimPrefix(string(text), "root ")))
			return helper > 0
		}, func() string { return fmt.Sprintf("root has not run the program with %q", argument) })
		return helper
	}
	s.startThrough(t, n, `exec $pen -f -u nobody "$@"`)
	must(t, s.Start(n))
	ranAsRoot("first")
	ranAsRoot("holder")

	for _, command := range []string{"track_run_as nobody", "notify_run_as nobody", "write", "include " + rig.WriteFile(t, n.Dir, "more", "notify_run_as root\n")} {
		if reply, err := s.Ask(t.Context(), n, strings.Fields(command)...); err == nil {
			t.Errorf("%s: got %q, want a refusal", command, reply)
		}
	}
	s.writeFiles(lines("second"))
	must(t, os.Chmod(filepath.Join(n.Dir, "pen.cfg"), 0o664))
	if reply, err := s.Ask(t.Context(), n, "reload"); !strings.Contains(fmt.Sprint(reply, err), "chmod go-w") {
		t.Errorf("reload of a file that a group can write: got %q, %v", reply, err)
	}
	must(t, os.Chmod(filepath.Join(n.Dir, "pen.cfg"), 0o644))
	s.ask(t, n, "reload")

	// Both get the signal, as at a shutdown of the machine. The last role is still reported.
	must(t, os.RemoveAll(script+".standby"))
	must(t, syscall.Kill(ranAsRoot("second"), syscall.SIGTERM))
	s.stopNode(n)
	ranAsRoot("standby")

	must(t, os.Remove(script+".holder"))
	must(t, s.Start(n))
	must(t, syscall.Kill(ranAsRoot("holder"), syscall.SIGKILL))
	s.awaitStatus(t, n, rig.Patience, "the helper process has ended: restart pen")
	s.awaitOwners(0, nil)
}

func (s *suite) stopNode(n *lab.Node) {
	s.t.Helper()
	s.Pen(n).Signal(syscall.SIGTERM)
	if _, ended := s.Pen(n).Wait(rig.Patience); !ended {
		s.t.Fatalf("%s does not stop", n.Name)
	}
}
