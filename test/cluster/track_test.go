//go:build linux

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// addressOnly prepares a cluster whose file has no listener.
func addressOnly(t *testing.T, nodes int, more ...string) *suite {
	t.Helper()
	s := prepareOf(t, lab.Config{Nodes: nodes})
	head, _, _ := strings.Cut(s.Config, "listen ")
	s.Config = head
	s.writeFiles(more...)
	return s
}

// writeFiles gives all nodes the suite's file with more lines.
func (s *suite) writeFiles(more ...string) {
	for _, n := range s.Nodes {
		rig.WriteFile(s.t, n.Dir, "pen.cfg", s.Config+strings.Join(more, "\n")+"\n")
	}
}

// trackFile returns lines by which a node passes while its directory has the file "pass".
func trackFile(t *testing.T) string {
	check := filepath.Join(rig.Dir(t), "check")
	must(t, rig.WriteProgram(check, []byte("#!/bin/sh\n[ -e \"$1\" ] || { echo not ready; exit 1; }\n")))
	return "track exec " + check + " pass\ntrack_interval 0.2\ntrack_timeout 10"
}

// onlyPasses lets the check of trackFile pass on these nodes, and on no other.
func (s *suite) onlyPasses(nodes ...*lab.Node) {
	for _, n := range s.Nodes {
		must(s.t, os.RemoveAll(filepath.Join(n.Dir, "pass")))
	}
	for _, n := range nodes {
		rig.WriteFile(s.t, n.Dir, "pass", "")
	}
}

// awaitOwners waits until the address is on the interfaces of just that many nodes, one of which is
// n unless that is nil.
func (s *suite) awaitOwners(count int, n *lab.Node) {
	s.t.Helper()
	var got []string
	poll.Until(s.t, rig.Patience, func() bool {
		got = nil
		for _, o := range s.Nodes {
			out, err := o.Run(s.t.Context(), "ip", "-o", "addr", "show", "to", lab.VIP.String())
			if must(s.t, err); out != "" {
				got = append(got, o.Name)
			}
		}
		return len(got) == count && (n == nil || got[0] == n.Name)
	}, func() string { return fmt.Sprintf("the address is on %q, want it on %d nodes (%v)", got, count, n) })
}

func TestAddressFollowsTheTrackedProgram(t *testing.T) {
	notify := filepath.Join(rig.Dir(t), "notify")
	must(t, rig.WriteProgram(notify, []byte("#!/bin/sh\necho \"$1 ${PEN_REASON:-}\" >>told\n")))
	lines := trackFile(t) + "\nnotify " + notify
	s := addressOnly(t, 3, lines)
	a, b, c := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	must(t, s.Start(s.Nodes...))
	const reason = `(hidden): exit status 1: "not ready"`
	s.awaitStatus(t, a, rig.Patience, "3 of 3 alive", fmt.Sprint("state level ", rig.NewestLevel), reason)
	s.awaitOwners(0, nil)

	for _, n := range []*lab.Node{a, b, c, a} { // far more often than the cooldown of other moves allows
		s.onlyPasses(n)
		s.awaitOwners(1, n)
	}
	s.lists(t, b, "warning node_ineligible pen2", "warning node_ineligible pen3")
	if got := s.ask(t, b, "facts"); !strings.Contains(got, "not ready") {
		t.Errorf("the page does not get the reason: %s", got)
	}

	// A leader that has given the address up takes it again.
	s.onlyPasses()
	s.awaitOwners(0, nil)
	var told []byte
	poll.Expect(t, rig.Patience, func() bool {
		told, _ = os.ReadFile(filepath.Join(a.Dir, "told"))
		return strings.Contains(string(told), "holder \nfault track exec ") && strings.HasSuffix(string(told), reason+"\n")
	}, func() string { return fmt.Sprintf("notify got\n%s", told) })
	s.onlyPasses(a)
	s.awaitOwners(1, a)

	s.writeFiles(lines, "track exec /nowhere")
	if reply, _ := s.Ask(t.Context(), a, "reload"); strings.Contains(s.ask(t, a, "track"), "nowhere") {
		t.Errorf("a program that is not there is tracked: %s", reply)
	}
	s.writeFiles(lines, "track link lo", "track_expect one", "track_all_down serve")
	for _, n := range s.Nodes {
		if reply := s.ask(t, n, "reload"); !strings.Contains(reply, "track link lo") {
			t.Errorf("the reload on %s replies %q", n.Name, reply)
		}
	}
	s.lists(t, b)

	s.onlyPasses()
	s.awaitStatus(t, a, rig.Patience, "HOLDER")
	s.lists(t, a, "warning node_ineligible pen1", "warning node_ineligible pen2", "warning node_ineligible pen3")
	s.awaitOwners(1, nil)
	s.onlyPasses(c)
	s.awaitOwners(1, c)
}

// Two routers share the clients' default gateway, and track their way to the servers.
func TestAddressAsDefaultGateway(t *testing.T) {
	s := addressOnly(t, 2, "vip "+lab.VIP6.String()+"/64", "gateway 10.0.0.100", "track link eth1")
	must(t, s.Dual())
	for _, n := range s.Nodes {
		_, err := n.Run(t.Context(), "sh", "-ec", "cd /proc/sys/net; echo 1 >ipv4/ip_forward; echo 1 >ipv6/conf/all/forwarding; "+
			"nft 'add table ip nat; add chain ip nat out { type nat hook postrouting priority 100; }; add rule ip nat out oifname eth1 masquerade'")
		must(t, err)
	}
	_, err := s.RunClient(t.Context(), "ip", "route", "replace", "default", "via", lab.VIP.String())
	must(t, err)
	// The clients send nothing by IPv6, so only the announcements update this entry.
	_, err = s.RunClient(t.Context(), "ip", "-6", "neigh", "replace", lab.VIP6.String(), "dev", "eth0", "lladdr", lab.StrangerMAC.String(), "router", "nud", "stale")
	must(t, err)
	must(t, s.Start(s.Nodes...))
	// routesBy waits until a node is the clients' router in both families.
	routesBy := func(n *lab.Node) {
		t.Helper()
		s.awaitOwners(1, n)
		link, err := n.Run(t.Context(), "ip", "-br", "link", "show", "eth0")
		must(t, err)
		var neighbour string
		poll.Until(t, rig.Patience, func() bool {
			c, err := s.Connect(fmt.Sprintf("%s:%d", s.Servers[0].Addr, lab.Port), rig.Patience/20)
			if err == nil {
				c.Close()
			}
			neighbour, _ = s.RunClient(t.Context(), "ip", "-6", "neigh", "show", lab.VIP6.String())
			return err == nil && strings.Contains(neighbour, strings.Fields(link)[2]+" router")
		}, func() string {
			return fmt.Sprintf("the clients do not route by %s (%s); their IPv6 neighbour: %s", n.Name, link, neighbour)
		})
	}
	for i, n := range s.Nodes {
		other := s.Nodes[1-i]
		must(t, other.BackDown(lab.Unwired))
		routesBy(n)
		s.awaitStatus(t, n, rig.Patience, "track link eth1: no carrier")
		must(t, other.BackUp(lab.Unwired))
	}
}
