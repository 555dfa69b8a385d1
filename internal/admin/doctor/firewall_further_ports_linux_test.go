package doctor

import (
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pen/test/lib/tier"
	"pen/vip"
)

func TestDroppedPortsAreReportedAsRanges(t *testing.T) {
	tier.NeedProgram(t, "nft")
	tier.NeedProgram(t, "iptables-nft")
	runtime.LockOSThread() // never unlocked, so the thread and its namespace end with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skipf("needs a network namespace: %v", err)
	}
	var ports []listener
	for port := uint16(21000); port <= 21100; port++ {
		ports = append(ports, listener{Port: vip.Port{Addr: netip.MustParseAddr("10.0.0.10"), Port: port}, link: "lo", service: "ftp"})
	}
	admit := func(set string) string {
		return "nft 'table inet fw { chain in { type filter hook input priority 0; policy drop; tcp dport { " + set + " } accept; }; }'"
	}
	for rules, want := range map[string][]string{
		admit("21, 21000-21100"):       nil,
		admit("21, 21000-21099"):       {"tcp port 21100 of", "dport 21100 accept"},
		admit("21, 21010-21020"):       {"tcp ports 21000-21009,21021-21100 of", "dport 21000-21009 accept", "do the same"},
		"iptables-nft -P INPUT DROP":   {"tcp ports 21000-21100 of", "--dport 21000:21100 -j"},
		"iptables-nft -P INPUT ACCEPT": nil,
	} {
		if out, err := exec.CommandContext(t.Context(), "sh", "-ec", "nft flush ruleset; "+rules).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", rules, err, out)
		}
		blocks, err := firewallBlocks(ports)
		found := firewallFindings(joinPorts(ports, blocks))
		if err != nil || len(found) != min(len(want), 1) {
			t.Fatalf("%s: got %v, %v", rules, found, err)
		}
		for _, part := range want {
			if got := found[0].Text + "; " + found[0].Fix; !strings.Contains(got, part) {
				t.Errorf("%s: got %q, want %q", rules, got, part)
			}
		}
	}
}
