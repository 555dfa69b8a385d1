package reach

import (
	"testing"

	"pen/cluster"
)

func TestReachOutdone(t *testing.T) {
	list := func(s ...string) []string { return s }
	for _, c := range []struct {
		name        string
		mine, other reachability
		want        string
	}{
		{"the other reaches it", reachability{Unreached: list("web")}, reachability{Reached: list("web")}, "web"},
		{"nobody does", reachability{Unreached: list("web")}, reachability{Unreached: list("web")}, ""},
		{"the other does not know", reachability{Unreached: list("web")}, reachability{}, ""},
		{"nothing is missing here", reachability{Reached: list("web")}, reachability{Reached: list("web", "mail")}, ""},
		{"one of several", reachability{Unreached: list("web", "mail")}, reachability{Reached: list("mail"), Unreached: list("web")}, "mail"},
		{"the rest is reached there, too", reachability{Reached: list("dns"), Unreached: list("web")}, reachability{Reached: list("web", "dns")}, "web"},
		{"the rest would be lost", reachability{Reached: list("dns"), Unreached: list("web")}, reachability{Reached: list("web"), Unreached: list("dns")}, ""},
		{"the rest is not known there", reachability{Reached: list("dns"), Unreached: list("web")}, reachability{Reached: list("web")}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, ok := c.mine.isExceededBy(c.other)
			if got != c.want || ok != (c.want != "") {
				t.Errorf("got %q, %v, want %q", got, ok, c.want)
			}
		})
	}
}

// TestSuccessor: what a holder lacks and another node has.
func TestSuccessor(t *testing.T) {
	web, dns := []string{"web"}, []string{"dns"}
	of := func(name string, prio int, missing string, r reachability) peerReachability {
		return peerReachability{cluster.MemberStatus{Name: name, Priority: prio, Missing: missing}, r}
	}
	for _, c := range []struct {
		name string
		mine holderReachability
		all  []peerReachability
		want string
	}{
		{"nobody answers", holderReachability{Unreached: web}, nil, ""},
		{"the better one", holderReachability{Unreached: web}, []peerReachability{of("a", 0, "", reachability{Reached: web}), of("b", 1, "", reachability{Reached: web})}, "b: reaches no server of service web"},
		{"the better one does not reach it", holderReachability{Unreached: web}, []peerReachability{of("a", 0, "", reachability{Reached: web}), of("b", 1, "", reachability{Unreached: web})}, "a: reaches no server of service web"},
		{"nobody can judge what works here", holderReachability{Unreached: web, onlyHere: true}, []peerReachability{of("a", 0, "", reachability{Reached: web})}, ""},
		{"it is missed", holderReachability{Reached: web, isolated: true, onlyHere: true}, []peerReachability{of("a", 0, "eth0", reachability{Reached: web})}, "a: reaches no client on eth0"},
		{"it is missed, and neighbours answer it", holderReachability{Reached: web}, []peerReachability{of("a", 0, "eth0", reachability{Reached: web})}, ""},
		{"it is missed by one that would lose servers", holderReachability{Reached: web, isolated: true}, []peerReachability{of("a", 0, "eth0", reachability{Reached: dns, Unreached: web})}, ""},
		{"one that does not miss it", holderReachability{Reached: web, isolated: true}, []peerReachability{of("a", 0, "", reachability{Reached: web})}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := ""
			if to, gain := c.mine.successor(c.all); to != nil {
				got = to.Name + ": " + gain
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
