package importer

import (
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// lets is what haproxy does with a client: the first rule that matches decides, and without one
// he is let in.
func lets(rules []addressRule, client netip.Addr) bool {
	for _, r := range rules {
		in := slices.ContainsFunc(r.sources, func(p netip.Prefix) bool { return p.Contains(client) })
		if r.all || in != r.not {
			return r.permit
		}
	}
	return true
}

// permits is what an access list of pen does: the first entry that matches decides, and without
// one the opposite of the last.
func permits(t *rapid.T, entries [][]string, client netip.Addr) bool {
	for _, e := range entries {
		network, ok := parseNetwork(e[1])
		if !ok {
			t.Fatalf("entry %q", e)
		}
		if network.Contains(client) {
			return e[0] == "permit"
		}
	}
	return len(entries) == 0 || entries[len(entries)-1][0] == "deny"
}

func TestAccessListsSayWhatTheRulesSaid(t *testing.T) {
	networks := []netip.Prefix{
		netip.MustParsePrefix("10.0.0.0/29"), netip.MustParsePrefix("10.0.0.4/30"), netip.MustParsePrefix("10.0.0.6/32"), netip.MustParsePrefix("2001:db8::/64"),
	}
	taken := 0
	rapid.Check(t, func(t *rapid.T) {
		rule := rapid.Custom(func(t *rapid.T) addressRule {
			r := addressRule{permit: rapid.Bool().Draw(t, "permit"), all: rapid.IntRange(0, 5).Draw(t, "all") == 0}
			if !r.all {
				r.not = rapid.Bool().Draw(t, "not")
				r.sources = rapid.SliceOfN(rapid.SampledFrom(networks), 1, 2).Draw(t, "sources")
			}
			return r
		})
		rules := rapid.SliceOfN(rule, 0, 4).Draw(t, "rules")
		entries, ok := entriesOf(rules)
		if !ok {
			return // told, and left out
		}
		taken++
		for _, client := range []string{"10.0.0.1", "10.0.0.4", "10.0.0.6", "10.0.0.9", "2001:db8::1", "2001:db9::1"} {
			ip := netip.MustParseAddr(client)
			if got, want := permits(t, entries, ip), lets(rules, ip); got != want {
				t.Fatalf("%s: permitted %v, want %v by %+v with\n%q", client, got, want, rules, entries)
			}
		}
	})
	if taken == 0 {
		t.Error("no rules could be taken over")
	}
}

func TestConditionsAboutAddresses(t *testing.T) {
	for condition, want := range map[string]string{
		"if a": "in 10.0.0.0/8", "unless a": "not in 10.0.0.0/8", "if !a": "not in 10.0.0.0/8", "unless !a": "in 10.0.0.0/8",
		"if a || b": "in 10.0.0.0/8 192.0.2.0/24", "if a or b": "in 10.0.0.0/8 192.0.2.0/24", "if !a !b": "not in 10.0.0.0/8 192.0.2.0/24",
		"unless a || b": "not in 10.0.0.0/8 192.0.2.0/24", "if { src 10.1.2.3/16 }": "in 10.1.0.0/16", "if { src 10.1.2.3/255.255.0.0 }": "in 10.1.0.0/16",
		"if a b": "", "if a !b": "", "if !a || !b": "", "if path": "", "if a path": "", "if nobody": "", "if { path /x }": "", "if { src -f file }": "", "if": "", "when a": "",
	} {
		h := newHaproxy(&Notes{}, noEnvironment)
		h.scan(parseSource(t, "haproxy.cfg", "listen x\nacl a src 10.0.0.0/8\nacl b src 192.0.2.0/24\nacl path path /x\n"))
		scanned, _, err := scanHaproxy(condition, &h.env)
		if err != nil {
			t.Fatal(err)
		}
		var r addressRule
		got := ""
		if h.proxies[0].condition(&r, scanned) {
			if got = "in"; r.not {
				got = "not in"
			}
			for _, p := range r.sources {
				got += " " + p.String()
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", condition, got, want)
		}
	}
}
