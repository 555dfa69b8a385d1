//go:build linux

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/streams"
)

// The nodes have a stateful firewall, whose entries would stay for five days.
func TestInheritedConnectionsObeyCommandsAndLeaveNoConntrackEntry(t *testing.T) {
	rig.Slow(t)
	s := prepareSurvival(t, 3, surviving("long", streams.PlainPort)...)
	for _, n := range s.Nodes {
		_, err := n.Run(t.Context(), "nft", "add table inet wall; add chain inet wall in { type filter hook input priority 0; }; add rule inet wall in ct state invalid drop")
		must(t, err)
	}
	must(t, s.Start(s.Nodes...))
	s.well(t)
	untracked := func(when string) {
		t.Helper()
		for _, n := range s.Nodes {
			var table string
			poll.Until(t, rig.Patience, func() bool {
				var err error
				table, err = n.Run(t.Context(), "cat", "/proc/net/nf_conntrack")
				rig.Need(t, err == nil, "the kernel's list of conntrack entries")
				return table != "" && !tracksPromoted(table) // it has the cluster's own connections
			}, func() string {
				return fmt.Sprintf("%s, %s still tracks promoted connections:\n%s", when, n.Name, table)
			})
		}
	}

	set, n := s.openStreams(lab.VIP)
	s.awaitRecords(t, n, s.Nodes...)
	untracked("after the promotion")
	s.outlive(t, byKill, n, func() error { return s.check(set).Err() })
	heir := s.holder(t)

	if out, err := s.Ask(t.Context(), heir, "service", "long", "server", "0", "state", "drain", "wait", "1"); !strings.Contains(fmt.Sprint(out, err), fmt.Sprint(n, " connections")) {
		t.Errorf("waiting for the server: %q, %v; want %d connections left", out, err, n)
	}
	s.intact("on a drained server", set)
	s.ask(t, heir, "service", "long", "server", "0", "close")
	s.awaitRecords(t, 0, s.Nodes...)
	if r := s.check(set); r.Count(streams.Reset) != n {
		t.Errorf("want all %d connections reset: %v", n, r.Err())
	}
	s.ask(t, heir, "service", "long", "server", "0", "state", "drain", "wait", "5")
	untracked("after their end")
}

// tracksPromoted reports whether a conntrack table has a connection of the streams on a virtual
// address.
func tracksPromoted(table string) bool {
	for line := range strings.Lines(table) {
		onVirtual := strings.Contains(line, fmt.Sprint("src=", lab.VIP, " ")) || strings.Contains(line, "src="+backVIP+" ")
		if onVirtual && strings.Contains(line, fmt.Sprint("port=", streams.PlainPort, " ")) {
			return true
		}
	}
	return false
}
