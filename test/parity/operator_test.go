//go:build linux

package parity

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const waitTimedOut = 3 // as the exit status of penctl

// operate gives the commands that take a server from one status to the next.
func (s *server) operate(from, to status) {
	server := fmt.Sprintf("service app server %d ", s.number)
	switch {
	case to.closed:
		if !s.udp() && s.hasSession() {
			s.penctl(server+maint+" wait 1", waitTimedOut)
		}
		s.penctl(server+"close", 0)
		s.tellHaproxy("shutdown sessions server app/s%d")
		s.penctl(server+maint+" wait 1", 0)
	case from.command == to.command:
		// A check may have been under way at the command.
		if s.round >= inFlight && s.status[s.round-inFlight][s.number].command == "" {
			s.checks.Store(0)
		}
	case to.command == "":
		if n := s.checks.Load(); s.checksAnswers() {
			s.expect((n == 0) == (from.command == maint), "%d health checks of server %d during %s", n, s.number, from.command)
		}
		s.tellHaproxy("set server app/s%d state ready")
		s.penctl(server+"state ready wait 20", 0)
	case to.command == drain:
		s.tellHaproxy("set server app/s%d state drain")
		s.penctl(server+drain, 0)
	default:
		s.tellHaproxy("set server app/s%d state maint")
		s.penctl(server+to.command, 0)
	}
}

// hasSession reports whether a client of pen has just used a lasting connection to the server.
func (s *server) hasSession() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.messages, func(m *message) bool {
		return m.proxy == s.pen() && m.session && m.server == s.number && m.ended == rounds && m.arrived >= s.round-inFlight
	})
}

// tellHaproxy gives the peer of a TCP service a command, in which %d is the server's number.
func (s *server) tellHaproxy(format string) {
	if s.udp() {
		return
	}
	c, err := net.Dial("unix", filepath.Join(s.peer().node.Dir, "ctl"))
	s.must(err)
	defer c.Close()
	c.SetDeadline(time.Now().Add(patience))
	fmt.Fprintf(c, format+"\n", s.number)
	if reply, err := io.ReadAll(c); err != nil || strings.TrimSpace(string(reply)) != "" {
		s.t.Fatalf("haproxy: %s: %q, %v", format, reply, err)
	}
}

func (w *world) penctl(command string, want int) {
	ctx, cancel := context.WithTimeout(w.ctx, patience)
	defer cancel()
	out, err := w.pen().node.Run(ctx, append([]string{filepath.Join(w.bin, "penctl"), "./ctl"}, strings.Fields(command)...)...)
	got := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	} else {
		w.must(err)
	}
	if got == waitTimedOut {
		w.planned += time.Second
	}
	w.expect(got == want, "penctl %s: status %d, want %d: %s", command, got, want, strings.TrimSpace(out))
}

// expect records whether a command has done what operations.md says.
func (w *world) expect(ok bool, format string, args ...any) {
	f := finding{obeyed, w.round, fmt.Sprintf(format, args...)}
	if !ok {
		f.outcome = disobeyed
	}
	w.commands = append(w.commands, f)
}
