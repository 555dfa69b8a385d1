//go:build linux

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// A line with refusedPath is accepted by the last release, and refused in new text.
const (
	refusedPath = "/admin/.*"
	refusedLine = "path " + refusedPath + " deny\n"
)

var faultySites = []releasedSite{{nodes: 1}, {nodes: 1, stored: true}, {nodes: 3}, {nodes: 3, stored: true}}

// A refused line never stops a site that has stored it. An edit of its text is not merged, not even by a
// restart, until the line is gone.
func TestSiteWithARefusedLineSurvives(t *testing.T) {
	rig.Slow(t)
	t.Parallel()
	for _, site := range faultySites {
		t.Run(site.String(), func(t *testing.T) {
			site.more = refusedLine + "timeout 7\n"
			s := site.begin(t)
			first := s.Nodes[0]
			for _, n := range s.Nodes {
				s.exchange(t, n, rig.Bin(t))
			}
			s.awaitReply(t, first, refusedPath, "doctor")
			s.ask(t, first, "reload") // the text is unchanged

			site.more = refusedLine + "timeout 17\n"
			site.write(s)
			s.refuses(t, first, strings.Join(site.load(), " "), site.file()+":", refusedPath)
			s.crashAll(t)
			s.serves(t)
			s.hasSettings(t, "service site timeout 7")
			for _, n := range s.Nodes {
				s.awaitReply(t, n, refusedPath, "doctor")
				if !site.stored { // a start does not read site.conf
					s.awaitReply(t, n, notMerged, "doctor")
				}
			}

			if site.nodes > 1 {
				s.replaceNode(t, s.others(s.holder(t))[0])
				s.hasSettings(t, "service site timeout 7")
			}

			site.more = "timeout 17\n"
			site.write(s)
			for _, n := range s.Nodes {
				s.ask(t, n, site.load()...)
			}
			s.hasSettings(t, "service site timeout 17")
			for _, n := range s.Nodes {
				s.awaitDoctorWithout(t, n, refusedPath, notMerged)
			}
		})
	}
}

// notMerged is how `doctor` describes an edit that a start has left out.
const notMerged = "are not in force"

// file returns the name of the file that has the site's services.
func (r releasedSite) file() string {
	if r.stored {
		return "site.conf"
	}
	return "pen.cfg"
}

// crashAll kills all nodes, and starts them again.
func (s *suite) crashAll(t testing.TB) {
	t.Helper()
	for _, n := range s.Nodes {
		s.Pen(n).Signal(syscall.SIGKILL)
		s.Pen(n).Wait(rig.Patience)
	}
	must(t, s.Start(s.Nodes...))
}

// replaceNode starts a node with an empty data_dir, and lets it take the address.
func (s *suite) replaceNode(t testing.TB, n *lab.Node) {
	t.Helper()
	s.Pen(n).Signal(syscall.SIGKILL)
	s.Pen(n).Wait(rig.Patience)
	must(t, n.Wipe())
	must(t, s.Start(n))
	s.well(t)
	poll.Until(t, 3*rig.Patience, func() bool {
		s.Ask(t.Context(), n, "cluster", "transfer", n.Name) // refused until the node is a voter
		return s.holder(t) == n
	}, n.Name+" does not get the address")
	s.well(t)
}

// awaitDoctorWithout waits until `doctor` answers with none of the texts.
func (s *suite) awaitDoctorWithout(t testing.TB, n *lab.Node, texts ...string) {
	t.Helper()
	var got string
	poll.Expect(t, rig.Patience, func() bool {
		got, _ = s.Ask(t.Context(), n, "doctor") // its exit status tells of any problem
		return !slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(got, text) })
	}, func() string { return fmt.Sprintf("doctor on %s: want none of %q in\n%s", n.Name, texts, got) })
}

// The same line keeps a new site from serving, even if its nodes are started again.
func TestNewSiteWithARefusedLineIsRefused(t *testing.T) {
	rig.Slow(t)
	t.Parallel()
	for _, site := range faultySites {
		t.Run(site.String(), func(t *testing.T) {
			site.more = refusedLine
			s := site.prepare(t)
			if site.stored {
				must(t, s.Start(s.Nodes...))
				s.awaitReply(t, s.Nodes[0], "no revision", "revisions")
				s.refuses(t, s.Nodes[0], "apply site.conf", "site.conf:", refusedPath)
			} else {
				s.startsInVain(t, refusedPath)
				s.startsInVain(t, refusedPath)
			}
			if server, _, err := s.Fetch(0); err == nil {
				t.Errorf("a client is served by %s", server)
			}
		})
	}
}

// So does a fault of the machine, with which a cluster would form and never serve.
func TestNewSiteWithoutItsCountriesIsRefused(t *testing.T) {
	rig.Slow(t)
	s := prepare(t, "geoip_db missing.mmdb", "acl far deny country SE", "client_acl far")
	s.startsInVain(t, "match nobody")
}

// startsInVain starts all nodes. Each must end with an error that has the text.
func (s *suite) startsInVain(t testing.TB, text string) {
	t.Helper()
	must(t, s.Start(s.Nodes...))
	for _, n := range s.Nodes {
		if status, ended := s.Pen(n).Wait(6 * rig.Patience); !ended || status == 0 {
			t.Fatalf("%s: ended %t with status %d, want a failure", n.Name, ended, status)
		}
		s.says(t, n, "pen.cfg:", text)
	}
}
