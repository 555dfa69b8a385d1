//go:build linux

package cluster

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// TestAddressesOfTwoNetworks: the addresses are with the node that can hold most of
// them, and stay where nobody can hold more.
func TestAddressesOfTwoNetworks(t *testing.T) {
	rig.Slow(t)
	s := prepare(t, "vip 10.55.0.10/24", fmt.Sprintf("vip %s/64", lab.VIP6))
	must(t, s.Dual())
	for i, n := range s.Nodes {
		s.on(t, n, fmt.Sprintf("ip link add eth7 type veth peer name far7 && ip link set eth7 up && ip link set far7 up && ip addr add 10.55.0.%d/24 dev eth7", i+1))
	}
	must(t, s.Start(s.Nodes...))
	s.well(t)
	first := s.holder(t)

	s.on(t, first, "ip link set far7 down")
	poll.Until(t, 20*time.Second, func() bool { return s.holder(t) != first }, func() string {
		return fmt.Sprintf("%s keeps the addresses, and others could hold more:\n%s", first.Name, s.ask(t, first, "cluster"))
	})
	holder := s.holder(t)
	for _, n := range s.others(first) {
		s.on(t, n, "ip link set far7 down")
	}
	s.partly(t, "2 of 3 addresses: no carrier on eth7", s.Nodes...)
	s.stays(t, holder)

	// IPv6 goes where nobody notices, and then the holder.
	for _, n := range s.others(holder) {
		s.on(t, n, "sysctl -qw net.ipv6.conf.eth0.disable_ipv6=1")
	}
	s.partly(t, "1 of 3 addresses: no carrier on eth7; IPv6 is switched off on eth0", s.others(holder)...)
	if _, err := s.Ask(t.Context(), holder, "cluster", "transfer", s.others(holder)[0].Name); s.holder(t) == holder && (err == nil || !strings.Contains(err.Error(), "IPv6 is switched off")) {
		t.Errorf("a transfer to a node that can hold less: %v", err)
	}
	holder.Signal(syscall.SIGKILL)
	poll.Until(t, 20*time.Second, func() bool { return s.holder(t) != holder }, "nobody follows the holder")
	s.stays(t, s.holder(t))
}

// partly waits until nodes say that they could hold some of the addresses, and why.
func (s *suite) partly(t testing.TB, want string, nodes ...*lab.Node) {
	t.Helper()
	for _, n := range nodes {
		var text string
		poll.Until(t, 10*time.Second, func() bool { text = s.ask(t, n, "cluster"); return strings.Count(text, "partly: "+want) >= len(nodes) }, func() string {
			return fmt.Sprintf("%s does not say %q of %d nodes:\n%s", n.Name, want, len(nodes), text)
		})
	}
}

// stays looks on for a while: nobody gives the addresses away. On a busy machine they may
// be lost all the same.
func (s *suite) stays(t testing.TB, n *lab.Node) {
	t.Helper()
	given := func() string {
		_, move, _ := strings.Cut(s.ask(t, n, "cluster"), " in term ")
		move, _, _ = strings.Cut(move, "\n")
		if _, why, _ := strings.Cut(move, ": "); !strings.HasPrefix(why, "transfer") {
			return ""
		}
		return move
	}
	before := given()
	for range 20 {
		time.Sleep(100 * time.Millisecond)
		if now := given(); now != "" && now != before {
			t.Fatalf("the addresses were given away in term %s, before that in %q:\n%s", now, before, s.ask(t, n, "cluster"))
		}
	}
}
