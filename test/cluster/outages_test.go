//go:build linux

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
)

const (
	noServerReason   = "service site would have no working server"
	triedHereWarning = "has not tried the servers, so this node tries them"
)

// beginStoredSite starts nodes of this checkout with stored_config.
func beginStoredSite(t *testing.T, nodes int) *suite {
	s := releasedSite{nodes: nodes, stored: true}.prepare(t)
	must(t, s.Start(s.Nodes...))
	s.awaitReply(t, s.Nodes[0], "seen from", "cluster")
	s.slow(t, s.Nodes[0], "apply", "site.conf") // it waits for the cluster to form
	s.serves(t)
	return s
}

// applySite applies on a node a site with one server and more lines, and returns all that penctl says. words
// come before apply.
func (s *suite) applySite(n *lab.Node, server *lab.Server, more string, words ...string) (said string, ok bool) {
	text := fmt.Sprintf("service site\nhttp\nno hash\nlisten %d\nserver only %v:%d\n%s\n", lab.Port, server.Addr, lab.Port, more)
	rig.WriteFile(s.t, n.Dir, "site.conf", text)
	command := slices.Concat([]string{rig.Penctl(s.t), s.Control(n)}, words, []string{"apply", "site.conf"})
	said, err := n.Run(s.t.Context(), command...) // Ask would not wait long enough
	return said + errText(err), err == nil
}

// refusesWrongCheck applies a wrong check on a node while clients come, and returns all that penctl says.
func (s *suite) refusesWrongCheck(t *testing.T, n *lab.Node, words ...string) (said string) {
	t.Helper()
	before, ok := s.ask(t, n, "config"), false
	s.whileRepeating(func(i int) {
		if _, _, err := s.Fetch(i % 20); err != nil {
			t.Errorf("a client has failed during a refused change: %v", err)
		}
	}, func() { said, ok = s.applySite(n, s.Servers[0], "health http / 204", words...) })
	if ok || !strings.Contains(said, noServerReason) {
		t.Errorf("on %s: got %q, want a refusal with %q", n.Name, said, noServerReason)
	}
	if after := s.ask(t, n, "config"); after != before {
		t.Errorf("the refused change has turned\n%s\ninto\n%s", before, after)
	}
	return said
}

func TestTheHolderTriesTheServersOfAChange(t *testing.T) {
	rig.Slow(t)
	s := beginStoredSite(t, 3)
	holder := s.holder(t)
	standby := s.others(holder)[0]
	if said := s.refusesWrongCheck(t, standby); strings.Contains(said, triedHereWarning) {
		t.Errorf("the holder was not asked: %s", said)
	}

	must(t, standby.Host().IP(fmt.Sprintf("route add prohibit %v", s.Servers[1].Addr)))
	must(t, holder.Host().IP(fmt.Sprintf("route add prohibit %v", s.Servers[2].Addr)))
	if said, ok := s.applySite(standby, s.Servers[1], ""); !ok {
		t.Errorf("a server that the holder reaches is refused: %s", said)
	}
	if said, ok := s.applySite(standby, s.Servers[2], ""); ok || !strings.Contains(said, noServerReason) {
		t.Errorf("a server that only standbys reach: got %q, want a refusal", said)
	}

	// The answer takes longer than an ordinary query may.
	s.Servers[0].Hang()
	const slowCheck = "health http / 200\nhealth_timeout 4"
	if said, ok := s.applySite(standby, s.Servers[0], slowCheck); ok || strings.Contains(said, triedHereWarning) {
		t.Errorf("a server that hangs: got %q, want a refusal after the holder's tries", said)
	}

	must(t, standby.Host().IP(fmt.Sprintf("route del prohibit %v", s.Servers[1].Addr)))
	freeze := time.AfterFunc(2*time.Second, func() { holder.Signal(syscall.SIGSTOP) })
	defer freeze.Stop()
	if said, ok := s.applySite(standby, s.Servers[0], slowCheck); ok || !strings.Contains(said, noServerReason) {
		t.Errorf("with a holder that freezes during the tries: got %q, want a refusal", said)
	}
}

func TestTheSurvivorOfAPairRefusesAMistake(t *testing.T) {
	rig.Slow(t)
	s := beginStoredSite(t, 2)
	holder := s.holder(t)
	survivor := s.others(holder)[0]
	holder.Signal(syscall.SIGKILL)
	s.awaitStatus(t, survivor, fallbackPatience, "HOLDER(fallback)")
	s.holder(t)
	s.refusesWrongCheck(t, survivor, "cluster", "force")
	if said, ok := s.applySite(survivor, s.Servers[1], "health http / 200", "cluster", "force"); !ok {
		t.Errorf("a change that works is refused: %s", said)
	}
}

func TestAMistakeIsRefusedBesideAHolderOfTheLastRelease(t *testing.T) {
	rig.Slow(t)
	s := releasedSite{nodes: 3, stored: true}.begin(t)
	standby := s.others(s.holder(t))[0]
	s.exchange(t, standby, rig.Bin(t))
	said := s.refusesWrongCheck(t, standby)
	if !strings.Contains(said, triedHereWarning) || strings.Contains(said, "try-servers") {
		t.Errorf("got %q, want %q without the query", said, triedHereWarning)
	}
	if said, ok := s.applySite(standby, s.Servers[1], "health http / 200"); !ok {
		t.Errorf("a change that works is refused: %s", said)
	}
}
