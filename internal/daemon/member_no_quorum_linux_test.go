package daemon

import (
	"strings"
	"testing"
	"time"

	"pen/internal/admin/control"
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
