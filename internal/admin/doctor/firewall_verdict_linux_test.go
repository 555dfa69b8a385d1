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
		blocks, err := firewallBlocks([]listener{port})
		if got := blocks[port].certain(); err != nil || got != c.dropped {
			t.Errorf("%s: dropped %v, want %v; error %v", c.rules, got, c.dropped, err)
		}
	}
}

// A rule that rejects the other node of a pair can make this one seem stopped.
func TestFirewallIsJudgedForThePartnersAddress(t *testing.T) {
	tier.NeedProgram(t, "nft")
	runtime.LockOSThread() // never unlocked, so the thread and its namespace end with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skipf("needs a network namespace: %v", err)
	}
	const reject = "tcp dport 7950 reject with tcp reset"
	for rules, reported := range map[string]bool{
		reject:                                        true,
		"SOURCE PARTNER " + reject:                    true,
		"SOURCE OTHER " + reject:                      false,
		"SOURCE OTHER accept; " + reject:              true,
		"SOURCE PARTNER accept; " + reject:            false,
		"SOURCE { OTHER, PARTNER } accept; " + reject: false,
	} {
		for source, net := range map[string]string{"ip saddr": "10.0.0.", "ip6 saddr": "fd00::"} {
			text := strings.NewReplacer("SOURCE", source, "PARTNER", net+"2", "OTHER", net+"3").Replace(rules)
			text = "flush ruleset; table inet fw { chain in { type filter hook input priority 0; " + text + "; }; }"
			if out, err := exec.CommandContext(t.Context(), "nft", text).CombinedOutput(); err != nil {
				t.Fatalf("nft: %s: %v\n%s", text, err, out)
			}
			ports := []listener{{Port: vip.Port{Addr: netip.MustParseAddr(net + "1"), Port: 7950}, link: "lo", partner: netip.MustParseAddr(net + "2")}}
			blocks, err := firewallBlocks(ports)
			found := firewallFindings(ports, blocks)
			if got := len(found) == 1 && strings.Contains(found[0].Why, "both nodes may hold"); err != nil || got != reported {
				t.Errorf("%s: found %v, want a finding: %t; error %v", text, found, reported, err)
			}
		}
	}
}

// The kinds of rules that firewalld, ufw and scripts write. test/neighbours has their whole rule sets.
func TestFirewallRemediesAndDoubts(t *testing.T) {
	tier.NeedProgram(t, "nft")
	tier.NeedProgram(t, "iptables-nft")
	runtime.LockOSThread() // never unlocked, so the thread and its namespace end with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skipf("needs a network namespace: %v", err)
	}
	const (
		script = "i() { iptables-nft $*; }; a() { i -A INPUT $* -j ACCEPT; }; i -P INPUT DROP; "
		zones  = `n() { nft add rule inet firewalld $*; }; nft 'table inet firewalld { chain filter_IN_dmz { }; chain ports { };
			chain pre { type nat hook prerouting priority -90; jump ports; };
			chain in { type filter hook input priority 10; ct status dnat accept; jump filter_IN_dmz; reject; }; }'; `
		open, undecided = "nothing to mend", "note: cannot decide"
		iptables        = "mend: iptables -I INPUT -p tcp --dport 80 -j ACCEPT,"
		firewalld       = "mend: firewall-cmd --zone=dmz --add-port=80/tcp,"
	)
	ports := []listener{{Port: vip.Port{Addr: netip.MustParseAddr("10.0.0.10"), Port: 80}, link: "lo", service: "web"}}
	for _, c := range []struct{ rules, want string }{
		{script + "a -m conntrack --ctstate RELATED,ESTABLISHED,DNAT", iptables},
		{script + "a -m state --state NEW", open},
		{script + "a -m conntrack ! --ctstate INVALID", open},
		{script + "a -m conntrack --ctorigdstport 80", undecided},
		{script + "a -m addrtype --dst-type LOCAL", open},
		{script + "a -m addrtype ! --dst-type LOCAL", iptables},
		{script + "a -p tcp -m multiport --dports 22,443,500:600", iptables},
		{script + "a -p tcp -m multiport --dports 22,70:90", open},
		{script + "a -p tcp -m multiport ! --dports 22,443", open},
		{script + "a -p tcp -m multiport --sports 22,443", undecided},
		{script + "a -p tcp --syn", open},
		{script + "a -d 10.0.1.0/24", iptables},
		{script + "a -s 192.0.2.0/24", undecided},
		{script + "i -A INPUT -s 192.0.2.1 -j DROP; a", open},
		{script + "i -N x; i -A x -s 192.0.2.1 -j RETURN; i -A x -j DROP; i -A INPUT -j x", iptables},
		{script + "i -N x; i -A x -s 192.0.2.1 -j RETURN; i -A x -j DROP; i -A INPUT -j x; a", undecided},
		{script + "i -N ufw-user-input; i -A INPUT -j ufw-user-input", "mend: ufw allow 80/tcp"},

		{zones, firewalld},
		{zones + "n filter_IN_dmz fib daddr type local accept", open},
		{zones + "n filter_IN_dmz meta pkttype multicast accept", firewalld},
		{zones + "n ports tcp dport 81 redirect to 80", undecided},
		{zones + "n ports tcp dport 81 redirect to 82", firewalld},
		{zones + "n ports dnat ip to 10.0.0.10", undecided},
		{zones + "n ports tcp dport 81 dnat ip to 172.17.0.2:80", firewalld},
		{zones + "iptables-nft -t nat -A PREROUTING -p tcp -j DNAT --to 10.0.0.10:80", undecided},
		{zones + "iptables-nft -t nat -A PREROUTING -p tcp -j DNAT --to 172.17.0.2:80", firewalld},
	} {
		if out, err := exec.CommandContext(t.Context(), "sh", "-ec", "nft flush ruleset; "+c.rules).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", c.rules, err, out)
		}
		blocks, err := firewallBlocks(ports)
		var r Report
		var got strings.Builder
		r.add("", "firewall", firewallFindings(ports, blocks), firewallDoubts(ports, blocks))
		r.Write(&got)
		if err != nil || !strings.Contains(got.String(), c.want) || (r.Notes != nil) != (c.want == undecided) || len(r.Notes)+len(r.Findings) > 1 {
			t.Errorf("%s: got %q, want %q; error %v", c.rules, &got, c.want, err)
		}
	}
}
