package daemon

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pen/cluster/clustertest"
	"pen/internal/admin/control"
	"pen/test/lib/racedetector"
)

func TestLocalKeywordsAreReloadedWithoutAQuorum(t *testing.T) {
	for name, then := range map[string]func(*world){
		"at once":         func(*world) {},
		"later":           func(*world) { time.Sleep(10 * time.Second) },
		"after a restart": func(w *world) { w.stopNode(0); w.startNode(0); time.Sleep(time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, quorum, false, func(w *world) {
				w.writeFile(withTrack)
				w.works("reload")
				w.stopNode(1)
				w.stopNode(2)
				then(w)
				w.writeFile("debug 1")
				w.works("reload")
				w.writeFile("debug 2", withTrack, "timeout 9")
				if reply := w.ask("reload"); !strings.HasPrefix(reply, control.Refusal) {
					w.t.Errorf("a shared setting is reloaded: %s", reply)
				}
				if l := w.nodes[0].local.Load(); l.Debug != 1 || len(l.Tracking.Tracks) != 0 {
					w.t.Errorf("debug %d and checks %v, want those of the first reload", l.Debug, l.Tracking.Tracks)
				}
			})
		})
	}
}

func TestADrainedAnycastNodeRestartsWithoutAQuorum(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		w := &world{t: t, situation: quorum, dir: t.TempDir(), network: clustertest.NewNetwork(), nodes: make([]*testNode, 3)}
		t.Cleanup(func() { time.Sleep(time.Minute) }) // gossip ends by its own timers
		w.peers = []string{w.clusterAddr(), w.clusterAddr(), w.clusterAddr()}
		w.vars = map[string]string{"SELF": w.peers[0]}
		w.writeFixtures()
		const file = "cluster shop\ncluster_key key\ntiming wan\nannounce route 112\nanycast 2001:db8::10\n" +
			"listen 127.0.0.2:$PORT0\nself %s\npeers %s\ndata_dir %s.data\n"
		for i, self := range w.peers {
			w.put(filepath.Base(w.file(i)), fmt.Sprintf(w.expand(file), self, strings.Join(w.peers, " "), w.file(i)))
			t.Cleanup(func() { w.stopNode(i) })
			w.startNode(i)
		}
		ready := func() bool { return w.nodes[0].Ready() == nil && w.nodes[0].clusterNode().Status().Voters == 3 }
		w.await("the cluster to form", ready)
		w.works("timeout 9")
		w.works("cluster drain $SELF")
		for i := range w.nodes {
			w.stopNode(i)
		}

		w.startNode(0)
		w.await("the settings on the disk", ready)
		w.sees("timeout", "9")
		w.works("reload")
		w.works("cluster undrain $SELF")
		w.await("the route", func() bool { return drained(false)(w) && w.nodes[0].node.(*member).owner.Status().Anycast.Announced })
		w.reunite()
	})
}

func TestTheLogHasOnlyThePublicWordsOfAForcedChange(t *testing.T) {
	inWorld(t, survivor, false, func(w *world) {
		w.works("http")
		w.works("header request set X-Key hunter2")
		w.works("tracking 77")
		w.reunite()
		log := w.log.String()
		for line := range strings.Lines(log) {
			if strings.Contains(line, "hunter2") {
				t.Errorf("the log has the secret: %s", line)
			}
		}
		w.wantIn("the log", log, "forced change committed", "header request set X-Key", `change="tracking 77"`)
	})
}
