//go:build linux

package cluster

import (
	"bufio"
	"fmt"
	"strings"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// Every node tells how the servers are and which one a client has; about connections the
// one answers that holds the address, whoever is asked.
func TestAnyNodeReportsServersAndClients(t *testing.T) {
	s := begin(t)
	s.level(t, rig.NewestLevel)
	holder := s.holder(t)
	standby := s.others(holder)[0]
	_, _, err := s.Fetch(1)
	must(t, err)
	client := lab.ClientAddr(1).String()
	for _, n := range []*lab.Node{holder, standby} {
		matches(t, "client on "+n.Name, s.ask(t, n, "client", client), `^`+client+` service default known yes server \d .* since \d+ got \w+ used \d+ connects 1 `)
	}
	matches(t, "client on a standby", s.ask(t, standby, "client", client), `figures of .*, which holds the address$`)

	s.ask(t, standby, "server", "1", "name", "web2")
	s.ask(t, standby, "server", "web2", "disable")
	for _, n := range s.Nodes {
		poll.Expect(t, rig.Patience, func() bool {
			return strings.Contains(s.ask(t, n, "servers"), " name web2 state out until forever by root@"+standby.Addr.String())
		}, func() string { return fmt.Sprintf("%s: %s", n.Name, s.ask(t, n, "servers")) })
	}
	matches(t, "a server on a standby", s.ask(t, standby, "server", "web2"), `figures of .*, which holds the address$`)
	matches(t, "close", s.ask(t, standby, "server", "web2", "close"), `^closed 0\nfigures of .*, which holds the address$`)
	s.ask(t, holder, "server", "web2", "enable")
}

// Without a virtual address each node has clients, and who waits for a server waits for all of
// them.
func TestConnectionsOfAServerOnAllNodes(t *testing.T) {
	s := prepare(t, "no server 2", "no server 1")
	s.file(t, strings.Replace(s.Config, "vip "+lab.VIP.String()+"/24\n", "", 1), s.Nodes...)
	must(t, s.Start(s.Nodes...))
	for _, n := range s.Nodes {
		poll.Until(t, 3*rig.Patience, func() bool {
			c, err := s.Connect(fmt.Sprintf("%s:%d", n.Addr, lab.Port), rig.Patience)
			if err != nil {
				return false
			}
			t.Cleanup(func() { c.Close() })
			return get(c, bufio.NewReader(c)) == nil
		}, func() string { return fmt.Sprintf("%s does not serve", n.Name) })
	}
	got := ""
	poll.Until(t, rig.Patience, func() bool {
		got, _ = s.Ask(t.Context(), s.Nodes[0], "server", "0")
		return strings.Contains(got, " conn 3 ")
	}, func() string { return fmt.Sprintf("got %q, want 3 connections", got) })
	matches(t, "close", s.ask(t, s.Nodes[0], "server", "0", "close"), `^closed 3$`)
}
