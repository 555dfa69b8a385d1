//go:build linux

package cluster

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/admin/history"
	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// dropsPort80 returns a command that drops the service's port in a chain at that hook.
func dropsPort80(hook string) string {
	return "nft 'add table inet fw; add chain inet fw in { type filter hook " + hook + " priority 0; }; add rule inet fw in ip daddr 10.0.0.10 tcp dport 80 drop'"
}

// lists waits until a node lists exactly these problems, each as "level kind node".
func (s *suite) lists(t testing.TB, n *lab.Node, want ...string) (status facts.Node) {
	t.Helper()
	slices.Sort(want)
	var got []string
	poll.Until(t, rig.Patience, func() bool {
		status, got = facts.Node{}, nil
		must(t, json.Unmarshal([]byte(s.ask(t, n, "facts")), &status))
		for _, p := range status.Problems {
			got = append(got, strings.TrimSpace(string(p.Level())+" "+string(p.Kind)+" "+p.Node))
		}
		slices.Sort(got)
		return slices.Equal(got, want)
	}, func() string { return fmt.Sprintf("%s lists %q, want %q\n%+v", n.Name, got, want, status.Problems) })
	return status
}

// A node whose firewall drops the service is a problem wherever one looks, and gets the address
// only if no other node can hold it.
func TestANodeThatDropsTheServiceIsImpaired(t *testing.T) {
	s := begin(t, "metrics 9100")
	first := s.holder(t)
	second, third := s.others(first)[0], s.others(first)[1]
	problemsOf := func(n *lab.Node, level string) []string {
		return []string{level + " firewall " + n.Name, "warning node_ineligible " + n.Name}
	}

	on(t, first, dropsPort80("input"))
	on(t, second, dropsPort80("input"))
	on(t, third, "nft 'add table inet off { flags dormant; }; add chain inet off in { type filter hook input priority 0; policy drop; }'")
	for _, n := range s.Nodes {
		s.lists(t, n, slices.Concat(problemsOf(first, "warning"), problemsOf(second, "warning"))...)
	}
	if got := s.holder(t); got != third {
		t.Fatalf("%s holds the address, want %s", got.Name, third.Name)
	}
	said := second.Name + ": default: the firewall drops traffic to tcp port 80 of 10.0.0.10"
	matches(t, "top", s.ask(t, third, "top"), `\n! `+said)
	if !exports(`^pen_problem\{.*instance="`+third.Addr.String()+`.*kind="firewall",level="warning",member="`+second.Name, 1)(s.scrape(t)) {
		t.Errorf("%s does not export the problem of %s", third.Name, second.Name)
	}

	on(t, first, "nft delete table inet fw")
	s.lists(t, third, problemsOf(second, "warning")...)
	s.Pen(third).Signal(syscall.SIGKILL)
	gone := "warning node_down " + third.Name
	s.lists(t, first, append(problemsOf(second, "warning"), gone)...)
	if got := s.holder(t); got != first {
		t.Fatalf("%s has taken over, want %s", got.Name, first.Name)
	}

	// With no better node the address stays, and nobody claims that clients are served.
	on(t, first, dropsPort80("input"))
	var status facts.Node
	poll.Expect(t, rig.Patience, func() bool {
		must(t, json.Unmarshal([]byte(s.ask(t, second, "facts")), &status))
		return status.Cluster.Holder != "" && strings.HasPrefix(status.Services[0].Text, "not served: the firewall drops")
	}, func() string {
		return fmt.Sprintf("the holder is %q, and the service %q", status.Cluster.Holder, status.Services[0].Text)
	})
	matches(t, "client", s.ask(t, second, "client", "10.0.0.101"), ` refusal firewall\b`)
}

// Rules that all nodes share make none of them worse than another, so the address stays, and moves
// when it has to. A network without a router is no problem.
func TestRulesOnAllNodesImpairNone(t *testing.T) {
	s := begin(t, "service closed", "listen 81", "server 0 address 10.0.1.1 port 80")
	holder := s.holder(t)
	want := []string{"critical firewall " + holder.Name}
	for _, n := range s.others(holder) {
		want = append(want, "warning firewall "+n.Name)
	}
	for _, n := range append(s.others(holder), holder) {
		on(t, n, strings.Replace(dropsPort80("input"), "dport 80", "dport 81", 1))
	}
	on(t, holder, "ip route show | grep via | while read r; do ip route del $r; done")
	s.doctorFinds(t, "no router", "no route leads beyond")
	s.lists(t, holder, want...)
	time.Sleep(4 * time.Second) // a finding impairs after three at most
	s.lists(t, holder, want...)

	s.ask(t, holder, "cluster", "drain", holder.Name)
	poll.Expect(t, rig.Patience, func() bool { _, _, err := s.Fetch(0); return err == nil }, func() string {
		return fmt.Sprintf("no other node serves the open port:\n%s", s.ask(t, holder, "cluster"))
	})
}

// The doctor does not evaluate this hook, so only the rehearsal finds the fault.
func TestRehearsalFailsIfTheSuccessorDoesNotAnswer(t *testing.T) {
	s := begin(t)
	holder := s.holder(t)
	deaf := s.others(holder)[0]
	on(t, deaf, dropsPort80("prerouting"))
	got, err := holder.Run(t.Context(), rig.Penctl(t), s.Control(holder), "cluster", "rehearse", deaf.Name) // takes longer than Ask waits
	if want := `error: rehearse: ` + deaf.Name + ` held the address but did not answer .* see penctl doctor`; err == nil || !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("got %v\n%s\nwant an error, and %s", err, got, want)
	}
	if got := s.holder(t); got != holder {
		t.Errorf("the address is at %s, want it back at %s", got.Name, holder.Name)
	}
}

// The page of a new holder shows the traffic that the dead one had.
func TestHistoryOutlivesTheHolder(t *testing.T) {
	rig.Slow(t)
	s := begin(t, "web 8080")
	holder := s.holder(t)
	// Reading a standby's page would make it fetch the history, so nobody looks meanwhile.
	s.whileClientsCome(func() { time.Sleep(4 * history.Step) })
	s.Pen(holder).Signal(syscall.SIGKILL)
	for _, n := range s.others(holder) {
		text, err := n.Run(t.Context(), "curl", "-s", "http://127.0.0.1:8080/api/v1/history")
		must(t, err)
		var h history.History
		must(t, json.Unmarshal([]byte(text), &h))
		if !slices.ContainsFunc(h.Series[0].Connects[:], func(rate float32) bool { return rate > 0 }) {
			t.Errorf("%s knows of no traffic: %s", n.Name, text)
		}
	}
}
