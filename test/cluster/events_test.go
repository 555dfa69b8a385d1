//go:build linux

package cluster

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// Whoever is asked tells what has happened in the cluster: also whom another node has refused.
func TestAnyNodeReportsEvents(t *testing.T) {
	s := begin(t, "web 8080")
	s.level(t, rig.NewestLevel)
	before := s.holder(t)
	s.ask(t, before, "cluster", "transfer")
	client := lab.ClientAddr(1).String()
	s.ask(t, before, "acl", "1", "deny", client)
	s.ask(t, before, "client_acl", "1")
	// The client comes once: somebody has to answer for the address by then, and go by the list.
	poll.Until(t, rig.Patience, func() bool { return strings.Contains(s.ask(t, s.holder(t), "client", client), " refusal denied ") }, func() string {
		return fmt.Sprintf("the holder would not refuse it: %s", s.ask(t, s.holder(t), "client", client))
	})
	_, _, _ = s.Fetch(1) // to be refused
	for _, n := range s.Nodes {
		for _, want := range []string{
			` move from ` + before.Name + ` to pen\d: transfer`,
			` command root@` + before.Addr.String() + `: cluster transfer\n`,
			` setting root@` + before.Addr.String() + `: acl 1 deny ` + client + ` `,
			` refusal default refuses ` + client + `: client_acl denies it \(\d+ so far\) at pen\d`,
		} {
			poll.Expect(t, rig.Patience, func() bool { return regexp.MustCompile(want).MatchString(s.ask(t, n, "events")) }, func() string {
				return fmt.Sprintf("%s does not report%s\n%s", n.Name, want, s.ask(t, n, "events"))
			})
		}
	}

	// The status page labels a move in its charts with the key "to".
	events, err := before.Run(t.Context(), "curl", "-s", "http://127.0.0.1:8080/api/v1/events")
	must(t, err)
	move := regexp.MustCompile(`"to":"(pen\d)","why":"transfer[^"]*","text":"from pen\d to (pen\d):`).FindStringSubmatch(events)
	if move == nil || move[1] != move[2] {
		t.Errorf("want a move that names the new holder, got %s", events)
	}

	// The address may have moved since the client came, so the node that has refused it need not be
	// the holder.
	refused := regexp.MustCompile(` refusal .* at (pen\d)`).FindStringSubmatch(s.ask(t, before, "events"))
	hangs := s.others(s.holder(t))[0]
	if hangs.Name == refused[1] {
		hangs = s.others(s.holder(t))[1]
	}
	s.Pen(hangs).Signal(syscall.SIGSTOP)
	defer s.Pen(hangs).Signal(syscall.SIGCONT)
	got := s.ask(t, s.others(hangs)[0], "events")
	matches(t, "events while a node hangs", got, ` refusal (.*\n)*without the refusals of `+hangs.Name+`: no answer$`)
	awaitEvent := func(n *lab.Node, want string) {
		t.Helper()
		poll.Until(t, rig.Patience, func() bool { return strings.Contains(s.ask(t, n, "events"), want) }, func() string {
			return fmt.Sprintf("%s does not report%s\n%s", n.Name, want, s.ask(t, n, "events"))
		})
	}
	awaitEvent(s.others(hangs)[0], " node "+hangs.Name+" does not respond")
	s.Pen(hangs).Signal(syscall.SIGCONT)
	awaitEvent(s.others(hangs)[0], " node "+hangs.Name+" is back")

	// Without both standbys the holder loses its lease. Drained, they leave it the addresses afterwards.
	holder := s.holder(t)
	for _, n := range s.others(holder) {
		s.ask(t, holder, "cluster", "drain", n.Name)
	}
	for _, n := range s.others(holder) {
		s.Pen(n).Signal(syscall.SIGSTOP)
		defer s.Pen(n).Signal(syscall.SIGCONT)
	}
	poll.Until(t, rig.Patience, func() bool { return strings.Contains(s.ask(t, holder, "facts"), `"no_holder"`) }, "the lease does not end")
	for _, n := range s.others(holder) {
		s.Pen(n).Signal(syscall.SIGCONT)
	}
	awaitEvent(s.others(holder)[0], " node "+holder.Name+" holds the addresses again")
}

func (s *suite) awaitEvent(t *testing.T, n *lab.Node, want string) {
	t.Helper()
	var events string
	var err error
	poll.Until(t, rig.Patience, func() bool {
		events, err = s.Ask(t.Context(), n, "events") // refused until a node that has started knows the settings
		return regexp.MustCompile(want).MatchString(events)
	}, func() string { return fmt.Sprintf("%s does not report %s\n%s%s", n.Name, want, events, errText(err)) })
}

func TestTheRecordIsTheSameOnAllNodes(t *testing.T) {
	s := begin(t, "blacklist 3600")
	asked := s.others(s.holder(t))[0]
	s.ask(t, asked, "cluster", "transfer", s.others(s.holder(t))[1].Name)
	s.stopNode(asked)
	must(t, s.Start(asked))
	s.awaitStatus(t, asked, rig.Patience, "3 of 3")
	for _, n := range s.Nodes {
		s.awaitEvent(t, n, ` command root@`+asked.Addr.String()+`: cluster transfer`)
		if events := s.ask(t, n, "events"); strings.Count(events, "cluster transfer") != 1 {
			t.Errorf("%s: want the order once:\n%s", n.Name, events)
		}
	}

	holder := s.holder(t)
	for i := range s.Servers {
		s.ask(t, holder, "server", fmt.Sprint(i), "port", "9")
	}
	_, _, _ = s.Fetch(1) // to meet a closed port
	for _, n := range s.Nodes {
		s.awaitEvent(t, n, ` server default: server \d .* is down: .*refused`)
	}
}
