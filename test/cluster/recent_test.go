//go:build linux

package cluster

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

func TestEveryNodeReportsClientsThatAreNotReplicated(t *testing.T) {
	s := begin(t, "roundrobin")
	s.level(t, rig.NewestLevel)
	served := s.servers(t)
	for _, n := range s.Nodes {
		var recent, one string
		poll.Expect(t, rig.Patience, func() bool {
			s.servers(t) // a busy machine may have moved the address
			recent, one = s.ask(t, n, "recent"), s.ask(t, n, "client", lab.ClientAddr(0).String())
			return strings.Count(recent, " connects ") >= len(served) && strings.Contains(one, " known yes ")
		}, func() string {
			return fmt.Sprintf("%s lacks some of %d clients:\n%s%s", n.Name, len(served), recent, one)
		})
		matches(t, "recent", recent, `^(\S+ connects \d+ sx \d+ rx \d+\n?)+$`)
		matches(t, "digest", s.ask(t, n, "cluster", "digest"), ` clients 0 `)
		s.countsClients(t, n, len(served))
	}

	s.visit(t, len(served)) // a client that only this holder sees
	next := s.others(s.holder(t))[0]
	s.ask(t, next, "cluster", "transfer", next.Name)
	var one string
	poll.Expect(t, rig.Patience, func() bool {
		one = s.ask(t, next, "client", lab.ClientAddr(len(served)).String())
		return strings.Contains(one, " known yes ")
	}, func() string { return fmt.Sprintf("the new holder lacks a client of the former one:\n%s", one) })
	s.countsClients(t, next, len(served))
}

// countsClients waits until every report of a node has at least so many clients.
func (s *suite) countsClients(t *testing.T, n *lab.Node, want int) {
	t.Helper()
	count := regexp.MustCompile(`\bclients(?: |":)(\d+)`)
	for _, command := range []string{"cluster", "services", "counters", "facts", "status"} {
		var reply string
		poll.Expect(t, rig.Patience, func() bool {
			reply = s.ask(t, n, command)
			if m := count.FindStringSubmatch(reply); m != nil {
				got, _ := strconv.Atoi(m[1])
				return got >= want
			}
			return strings.Count(reply, "<td>"+lab.ClientAddr(0).String()+"</td>") == 1 // the page lists them
		}, func() string {
			return fmt.Sprintf("%s on %s lacks some of %d clients:\n%s", command, n.Name, want, reply)
		})
	}
}
