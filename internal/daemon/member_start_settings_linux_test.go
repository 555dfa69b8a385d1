package daemon

import (
	"strings"
	"testing"
	"time"

	"pen/cluster/clustertest"
	"pen/state"
	"pen/test/lib/racedetector"
)

// Whatever level its file needs, a new cluster has no upgrade to undo. And its files are all the
// same, although the first settings lack what the first level can not hold.
func TestFirstStartOfACluster(t *testing.T) {
	for _, lines := range []string{"timeout 9", "health tcp", "health redis / on_down reset"} {
		t.Run(lines, func(t *testing.T) {
			racedetector.BubbleOrSkip(t, func(t *testing.T) {
				w := unstartedTrio(t)
				w.writeFile(lines, "server 0 address 127.0.0.1 port 1 name web")
				for i := range w.nodes {
					t.Cleanup(func() { w.stopNode(i) })
					w.startNode(i)
					time.Sleep(20 * time.Second) // two form the cluster, and the third comes late
				}
				w.await("the newest level", func() bool { return w.nodes[0].state.View().Level() == state.NewestLevel })
				w.works("on_down keep")
				if log := w.log.String(); strings.Contains(log, "the file differs") {
					t.Errorf("a node warns of its file:\n%s", log)
				}
			})
		})
	}
}

func unstartedTrio(t *testing.T) *world {
	w := &world{t: t, situation: quorum, dir: t.TempDir(), network: clustertest.NewNetwork(), nodes: make([]*testNode, 3)}
	t.Cleanup(func() { time.Sleep(time.Minute) }) // gossip ends by its own timers
	w.peers, w.vars = []string{w.clusterAddr(), w.clusterAddr(), w.clusterAddr()}, map[string]string{}
	w.writeFixtures()
	return w
}

func TestTheFirstRevisionDoesNotWaitForAnAbsentNode(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		w := unstartedTrio(t)
		w.changeOver()
		for i := range 2 {
			t.Cleanup(func() { w.stopNode(i) })
			w.startNode(i)
		}
		time.Sleep(20 * time.Second)
		w.revises("apply -", w.site(baseSite, "on_down_after 30"), "revision 1\n")
	})
}
