//go:build linux

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// releasedSite describes a site that the last release has set up. The lab's clients reach its service
// "site".
type releasedSite struct {
	nodes  int    // 1 stands alone
	stored bool   // it has stored_config
	more   string // lines below those of "site"
}

func (r releasedSite) String() string {
	name := []string{1: "standalone", 2: "pair", 3: "three nodes"}[r.nodes]
	if r.stored {
		return name + " with stored_config"
	}
	return name + " with files"
}

// prepare builds the lab and writes the files, for this checkout.
func (r releasedSite) prepare(t testing.TB) *suite {
	t.Helper()
	s := prepareOf(t, lab.Config{Nodes: r.nodes})
	if r.nodes == 1 {
		must(t, s.Nodes[0].Host().IP("addr add "+lab.VIP.String()+"/24 dev eth0"))
	}
	r.write(s)
	return s
}

// write gives each node its pen.cfg, and with stored_config also site.conf.
func (r releasedSite) write(s *suite) {
	own, servers, _ := strings.Cut(s.Config, "listen ")
	switch r.nodes {
	case 1:
		own = ""
	case 2:
		own += "gateway 10.0.0.100\n"
	}
	shared := "service site\nhttp\nno hash\nlisten " + servers + r.more
	for _, n := range s.Nodes {
		if r.stored {
			rig.WriteFile(s.t, n.Dir, "pen.cfg", own+"stored_config\n")
			rig.WriteFile(s.t, n.Dir, "site.conf", shared)
		} else {
			rig.WriteFile(s.t, n.Dir, "pen.cfg", own+shared)
		}
	}
}

// load returns the command that loads the site's text.
func (r releasedSite) load() []string {
	if r.stored {
		return []string{"apply", "site.conf"}
	}
	return []string{"reload"}
}

// begin lets the last release serve the site.
func (r releasedSite) begin(t testing.TB) *suite {
	t.Helper()
	old := rig.LastRelease.Bin(t) // built before other tests run beside this one
	s := r.prepare(t)
	for _, n := range s.Nodes {
		s.Install(n, old)
	}
	must(t, s.Start(s.Nodes...))
	if r.nodes > 1 {
		s.level(t, rig.LastRelease.Level)
	}
	if r.stored {
		s.awaitReply(t, s.Nodes[0], "no revision", "revisions")
		s.ask(t, s.Nodes[0], r.load()...)
	}
	s.serves(t)
	return s
}

// serves is well for a cluster. For a standalone node, it waits until a client is answered.
func (s *suite) serves(t testing.TB) {
	t.Helper()
	if len(s.Nodes) > 1 {
		s.well(t)
	} else {
		s.holder(t)
	}
}

// awaitReply waits until a node's reply or refusal contains a text.
func (s *suite) awaitReply(t testing.TB, n *lab.Node, want string, words ...string) {
	t.Helper()
	var got string
	poll.Expect(t, rig.Patience, func() bool {
		got, _ = s.Ask(t.Context(), n, words...)
		return strings.Contains(got, want)
	}, func() string { return fmt.Sprintf("%s on %s: want %q in\n%s", words, n.Name, want, got) })
}

// hasSettings checks on all nodes settings such as "service site tracking 0", whose last word is the value.
func (s *suite) hasSettings(t testing.TB, settings ...string) {
	t.Helper()
	for _, setting := range settings {
		words := strings.Fields(setting)
		query, want := words[:len(words)-1], words[len(words)-1]
		if got := s.same(t, query...); got != want {
			t.Errorf("%s: got %s, want %s", strings.Join(query, " "), got, want)
		}
	}
}
