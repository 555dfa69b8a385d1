//go:build linux

package deploy

import (
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"pen/test/rig"
)

func TestRecipeForRooms(t *testing.T) {
	const python = "/usr/bin/python3"
	rig.Need(t, exec.Command(python, "-c", "import websockets").Run() == nil, "python3-websockets")
	s := newRecipeSite(t, "Rooms over WebSockets", "openssl")
	s.withCertificate()
	script, err := filepath.Abs("testdata/rooms.py")
	must(t, err)
	servers := map[string]*rig.Process{}
	for _, addr := range []string{"10.0.1.1", "10.0.1.2", "10.0.1.3"} {
		servers[addr] = s.startServer(python, script, "serve", addr)
	}
	s.startWithoutWarnings()

	// The host stays in the first room throughout, and must hear each meeting there.
	host := rig.Start(t, s.Dir, "ip", "netns", "exec", s.ClientNamespace(), python, script, "host", "a")
	awaitHost := func(what string, times int) {
		t.Helper()
		if !rig.Eventually(3*patience, func() bool { return strings.Count(host.Stdout(), what) == times }) {
			t.Fatalf("want %q %d times, but the host says:\n%s%s", what, times, host.Stdout(), host.Stderr())
		}
	}
	meetings := 0
	meet := func() (placement string) {
		t.Helper()
		placement, err := s.RunClient(t.Context(), append([]string{python, script, "meet"}, strings.Fields("a b c d e f g h i j k l")...)...)
		if err != nil {
			t.Fatalf("%v\n%s", err, placement)
		}
		meetings++
		awaitHost("heard hello", meetings)
		return placement
	}
	stay := func(when, want string) {
		t.Helper()
		if got := meet(); got != want {
			t.Errorf("%s the rooms are on\n%swant\n%s", when, got, want)
		}
	}
	awaitHost("joined", 1)
	before := meet()
	if !strings.Contains(before, "10.0.1.1") || !strings.Contains(before, "10.0.1.2") {
		t.Fatalf("want rooms on both servers, got\n%s", before)
	}

	s.rewrite("\nserver ", "\nserver third 10.0.1.3:8080\nserver ")
	s.applyWithoutWarnings()
	stay("with a third server", before)
	awaitHost("joined", 1)

	failed := strings.Fields(before)[1]
	servers[failed].Kill()
	awaitHost("joined", 2)
	moved := meet()
	for line := range strings.Lines(before) {
		if strings.Contains(moved, line) == strings.Contains(line, failed) {
			t.Errorf("after the failure of %s, the room %s is among\n%s", failed, line, moved)
		}
	}

	s.startServer(python, script, "serve", failed)
	holder := s.holder(s.nodes...)
	if !rig.Eventually(3*patience, func() bool { out, _ := holder.ask("servers"); return strings.Count(out, " state up") == 3 }) {
		t.Fatalf("%s does not return", failed)
	}
	stay("after the server's return", moved)
	awaitHost("joined", 2)

	holder.pen.Signal(syscall.SIGKILL)
	next := s.holder(s.others(holder)...)
	awaitHost("joined", 3)
	stay("after a takeover", moved)
	next.says(" addr "+strings.Fields(moved)[1]+" ", "key", "a")
}
