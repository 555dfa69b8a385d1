//go:build linux

package cluster

import (
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
	"pen/test/lib/streams"
)

// An operator takes the holder out: each node shows its connections, and the commands reach them.
func TestCommandsReachADrainingNode(t *testing.T) {
	s := streaming(t, 3, "metrics 9100")
	a := s.holder(t)
	idle := func(n int) *streams.Set {
		return s.open(streams.Spec{Kind: streams.Idle, Count: n, Addr: netip.AddrPortFrom(lab.VIP, drainPort).String()})
	}
	onA := idle(3)
	out, err := s.Ask(t.Context(), a, "cluster", "drain", a.Name, "wait", "1")
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 3 {
		t.Fatalf("the wait ends with %q and %v, want status 3", out, err)
	}
	for _, n := range s.Nodes {
		s.awaitStatus(t, n, rig.Patience, "draining, 3 connections left")
	}
	b := s.holder(t)
	onB := idle(1)
	for _, n := range s.Nodes {
		matches(t, "check", s.ask(t, n, "cluster", "drain", a.Name, "check"), "^"+a.Name+" cannot be switched off yet: draining, 3 connections left$")
		matches(t, "server", s.ask(t, n, "service", "streams", "server", "0"), " conn 4 ")
		list := s.ask(t, n, "service", "streams", "connections")
		if strings.Count(list, "connection ") != 4 || strings.Count(list, " node "+a.Name) != 3 {
			t.Errorf("%s lists, instead of 3 connections on %s and 1 more:\n%s", n.Name, a.Name, list)
		}
	}
	s.exports(t, b, fmt.Sprintf(`pen_cluster_member_connections_left\{.*member="%s".*\} 3`, a.Name), `pen_service_connections\{service="streams"\} 1`, `pen_drain_forwarded \d+`)
	s.exports(t, a, `pen_service_connections\{service="streams"\} 3`, `pen_drain_kept_total [3-9]`)

	matches(t, "close", s.ask(t, b, "cluster", "close", a.Name), "^closed 3$")
	if r := s.check(onA); r.Count(streams.Reset) != 3 {
		t.Errorf("%d connections are intact, want all 3 reset: %v", r.Intact, r.Err())
	}
	s.intact("on the holder", onB)
	matches(t, "wait", s.ask(t, a, "cluster", "drain", a.Name, "wait", "4"), a.Name+" can be switched off$")

	s.ask(t, a, "cluster", "undrain", a.Name)
	s.well(t)
	s.moveTo(a)
	s.awaitStatus(t, a, rig.Patience, "draining, 1 connection left")
	matches(t, "server close", s.ask(t, a, "service", "streams", "server", "0", "close"), "^closed 1$")
	s.awaitOwners(1, a)
}

// exports fails the test unless the node's metrics have a line for each pattern.
func (s *suite) exports(t *testing.T, n *lab.Node, patterns ...string) {
	t.Helper()
	text, err := n.Run(t.Context(), "curl", "-s", "--max-time", "5", "http://127.0.0.1:9100/metrics")
	must(t, err)
	for _, p := range patterns {
		matches(t, "metrics of "+n.Name, text, "(?m)^"+p+"$")
	}
}

func TestRehearsalCountsConnections(t *testing.T) {
	rig.Slow(t)
	s := streaming(t, 3)
	set := s.open(streams.Spec{Kind: streams.Idle, Count: 100, Addr: netip.AddrPortFrom(lab.VIP, drainPort).String()})
	// The prober's own connections may add some.
	matches(t, "rehearsal", s.slow(t, s.holder(t), "cluster", "rehearse"), `(?s)(: 1\d\d kept, 0 reset.*){2}`)
	s.intact("after the rehearsal", set)
	s.ask(t, s.holder(t), "transfer_drain", "0")
	matches(t, "rehearsal without a drain", s.slow(t, s.holder(t), "cluster", "rehearse"), `: 0 kept, 1\d\d reset`)
}
