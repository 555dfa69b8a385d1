//go:build linux

package released

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
)

// A cluster of the last release may still be at the level of the release before. It goes to this checkout node
// by node, back, and forth again, with one holder and with its clients at their servers.
func TestClusterBelowTheLastLevelUpgrades(t *testing.T) {
	rig.Long(t, rig.WatchesClients)
	rig.NeedRoot(t)
	old := rig.LastRelease.Bin(t)
	for name, isHolderFirst := range map[string]bool{
		"pair-withheld": true, "pair-stored-withheld": false, "three-withheld": false, "three-stored-withheld": true,
	} {
		t.Run(name, func(t *testing.T) {
			s := siteNamed(name)
			p, said := s.unpack(t)
			for _, n := range p.Nodes {
				p.c.Install(n, old)
			}
			must(t, p.c.Start(p.Nodes...))
			p.awaitQuorum()
			p.awaitLevel(rig.LastRelease.Level - 1)
			w, err := p.Watch(20)
			must(t, err)
			must(t, w.Round())
			time.Sleep(500 * time.Millisecond) // the standbys learn the new clients
			from := time.Now()

			for _, bin := range []string{p.bin, old, p.bin} {
				for _, n := range p.inOrder(isHolderFirst) {
					p.exchange(n, bin)
					p.awaitLevel(rig.LastRelease.Level)
					must(t, w.Round())
				}
				want := map[string]string{"GET 88": "200", "CONNECT 3129": "200", "CONNECT 3128": "405"}
				if bin == old {
					want["CONNECT 3128"] = "200"
				}
				for request, status := range want {
					if got := p.status(request); got != status {
						t.Errorf("%s through %s: got status %s, want %s", request, bin, got, status)
					}
				}
			}
			p.raiseLevel()

			must(t, w.Round())
			r := w.Report(from, time.Now())
			w.Stop()
			must(t, r.Err)
			if r.Doubles > 0 || r.Moved > 0 {
				t.Errorf("want one node answering at any time, and every client at its server:\n%v", r)
			}
			s.same(p, said)
			p.hasClients(said.Servers)
		})
	}
}

// A change that a survivor of the last release has forced depends on the seed, which the migration replaces.
func TestAForcedChangeOutlastsTheMigration(t *testing.T) {
	rig.Slow(t)
	rig.NeedRoot(t)
	t.Parallel()
	s := siteNamed("pair-stored-withheld")
	p, _ := s.unpack(t)
	for _, n := range p.Nodes {
		p.c.Install(n, rig.LastRelease.Bin(t))
	}
	must(t, p.c.Start(p.Nodes...))
	p.awaitQuorum()
	order := p.inOrder(true)
	survivor, other := order[0], order[1]
	p.stop(other)
	p.awaitFallback(survivor)
	rig.WriteFile(t, survivor.Dir, "site.conf", s.text()+"timeout 17\n")
	p.ask(survivor, "cluster", "force", "apply", "site.conf")
	p.c.Install(other, p.bin)
	must(t, p.c.Start(other))
	p.awaitLevel(rig.LastRelease.Level)
	p.hasValues("after the migration", map[string]string{"service poolers timeout": "17"})
}

// inOrder returns the nodes, with the holder first or last.
func (p *place) inOrder(isHolderFirst bool) []*lab.Node {
	holder := p.awaitHolder()
	others := slices.DeleteFunc(slices.Clone(p.Nodes), func(n *lab.Node) bool { return n == holder })
	if isHolderFirst {
		return slices.Insert(others, 0, holder)
	}
	return append(others, holder)
}

// stop ends a node in good order, which includes the drain of a holder.
func (p *place) stop(n *lab.Node) {
	p.t.Helper()
	p.c.Pen(n).Signal(syscall.SIGTERM)
	if status, ended := p.c.Pen(n).Wait(6 * rig.Patience); !ended || status != 0 {
		p.t.Fatalf("%s: ended %t with status %d, want 0:\n%s", n.Name, ended, status, p.c.Pen(n).Log())
	}
}

// exchange restarts a node with the programs in bin.
func (p *place) exchange(n *lab.Node, bin string) {
	p.t.Helper()
	p.stop(n)
	p.c.Install(n, bin)
	must(p.t, p.c.Start(n))
	p.awaitQuorum()
}

// awaitLevel waits until the state of all nodes has that level.
func (p *place) awaitLevel(level int) {
	p.t.Helper()
	for _, n := range p.Nodes {
		p.until(n, fmt.Sprint("\nstate level ", level), "cluster")
	}
}

// awaitQuorum waits until all nodes see each other, and one holds the address by that quorum.
func (p *place) awaitQuorum() {
	p.t.Helper()
	for _, n := range p.Nodes {
		p.until(n, fmt.Sprintf("quorum, %d of %[1]d alive", len(p.Nodes)), "cluster")
		p.until(n, "HOLDER(quorum)", "cluster")
	}
}
