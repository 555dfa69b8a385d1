package doctor

import (
	"net/netip"
	"os/exec"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"pen/test/tier"
	"pen/vip"
)

// A wrong verdict moves the address, so whatever lets some client in must count as open.
func TestFirewallVerdicts(t *testing.T) {
	tier.NeedProgram(t, "nft")
	runtime.LockOSThread() // never unlocked, so the thread and its namespace end with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skipf("needs a network namespace: %v", err)
	}
	const (
		closed  = "chain in { type filter hook input priority 0; policy drop; "
		open    = "chain in { type filter hook input priority 0; "
		web     = "chain web { tcp dport 80 accept; }; "
		ssh     = "chain ssh { tcp dport 22 accept; }; "
		notrack = "chain raw { type filter hook prerouting priority raw; tcp dport 80 notrack; }; "
	)
	port := listener{Port: vip.Port{Addr: netip.MustParseAddr("10.0.0.10"), Port: 80}, link: "lo"}
	for _, c := range []struct {
		rules   string
		dropped bool
	}{
		{open + "tcp dport 80 drop", true},
		{open + "ct state new tcp dport 80 reject", true},
		{open + "tcp dport 70-90 drop", true},
		{open + "udp dport 80 drop", false},
		{open + "meta nfproto ipv6 tcp dport 80 drop", false},
		{open + "ip saddr 192.0.2.0/24 tcp dport 80 drop", false},
		{open + "tcp dport 80 limit rate over 10/second drop", false},
		{closed + "ct state established accept; tcp dport { 22, 443 } accept", true},
		{closed + "ip saddr 192.0.2.0/24 tcp dport 80 accept", false},
		{closed + "tcp dport { 60-69, 70-90 } accept", false},

		{closed + "tcp dport vmap { 22 : accept, 80 : accept }", false},
		{closed + "tcp dport vmap { 22 : accept }", true},
		{open + "tcp dport vmap { 80 : drop }", true},
		{closed + "ip saddr vmap { 192.0.2.0/24 : accept }", false},
		{web + closed + "ct state vmap { established : accept, invalid : drop }; iifname vmap { lo : jump web }", false},
		{ssh + closed + "ct state vmap { established : accept, invalid : drop }; iifname vmap { lo : jump ssh }", true},

		{closed + "ip daddr . tcp dport { 10.0.0.10 . 80 } accept", false},
		{closed + "meta l4proto . th dport { tcp . 80, udp . 53 } accept", false},
		{closed + "ip daddr . tcp dport vmap { 10.0.0.10 . 80 : accept }", false},
		{closed + "tcp dport 80 socket transparent 0 accept", false},

		{notrack + closed + "ct state untracked accept", false},
		{notrack + closed + "ct state established accept", true},
	} {
		if out, err := exec.CommandContext(t.Context(), "nft", "flush ruleset; table inet fw { "+c.rules+"; }; }").CombinedOutput(); err != nil {
			t.Errorf("nft: %s: %v\n%s", c.rules, err, out)
			continue
		}
		chains, err := droppingChains([]listener{port})
		if got := chains[port] != ""; err != nil || got != c.dropped {
			t.Errorf("%s: dropped %v, want %v; error %v", c.rules, got, c.dropped, err)
		}
	}
}
