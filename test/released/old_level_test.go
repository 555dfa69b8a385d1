//go:build linux

package released

import (
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"pen/test/rig"
)

// A cluster of the last release may still be at the level of the release before. It upgrades node by node
// all the same, with one holder and with its clients at their servers.
func TestClusterBelowTheLastLevelUpgrades(t *testing.T) {
	rig.Slow(t)
	rig.NeedRoot(t)
	old, level := rig.LastRelease.Bin(t), rig.LastRelease.Level-1
	for _, first := range []string{"holder", "standby"} {
		t.Run(first+" first", func(t *testing.T) {
			t.Parallel()
			s := sample{name: fmt.Sprint("pair-level-", level), nodes: 2, level: level}
			p := newPlace(t, s.nodes, rig.Bin(t))
			said := s.install(p, filepath.Join("testdata", s.name+".tar.gz"))
			for _, n := range p.Nodes {
				p.c.Install(n, old)
			}
			must(t, p.c.Start(p.Nodes...))
			p.awaitQuorum()
			p.until(p.Nodes[0], fmt.Sprintf("\nstate level %d, and %d in ", level, rig.LastRelease.Level), "cluster")
			order := slices.Clone(p.Nodes)
			if (order[0] == p.awaitHolder()) != (first == "holder") {
				slices.Reverse(order)
			}
			w, err := p.Watch(20)
			must(t, err)
			must(t, w.Round())
			time.Sleep(500 * time.Millisecond) // the standby learns the new clients
			from := time.Now()

			for _, n := range order {
				p.c.Pen(n).Signal(syscall.SIGTERM)
				p.c.Pen(n).Wait(rig.Patience)
				p.c.Install(n, p.bin)
				must(t, p.c.Start(n))
				p.awaitQuorum()
				must(t, w.Round())
			}
			p.until(p.Nodes[0], fmt.Sprintf("\nstate level %d, and %d in ", rig.LastRelease.Level, rig.NewestLevel), "cluster")
			p.raiseLevel()

			must(t, w.Round())
			r := w.Report(from, time.Now())
			w.Stop()
			must(t, r.Err)
			if r.Doubles > 0 || r.Moved > 0 {
				t.Errorf("want one node answering at any time, and every client at its server:\n%v", r)
			}
			p.hasConfig(said["config"], p.ask(p.Nodes[0], "config"))
			p.hasClients(said)
		})
	}
}

// awaitQuorum waits until both nodes of a pair see each other, and one holds the address by that quorum.
func (p *place) awaitQuorum() {
	p.t.Helper()
	for _, n := range p.Nodes {
		p.until(n, "quorum, 2 of 2 alive", "cluster")
		p.until(n, "HOLDER(quorum)", "cluster")
	}
}
