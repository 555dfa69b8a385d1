package election

import (
	"fmt"
	"testing"

	"pen/cluster/internal/ident"
)

func TestFullPeerTableKeepsVoters(t *testing.T) {
	e := newState(at(0), 200*ms, 0)
	hear := func(id string, n int) {
		e.makeRoomFor(id, []string{"self", "voter"})
		e.updatePeer(id, func(p *Peer) { p.recordedAt = at(n) })
	}
	hear("voter", 0)
	e.recordTiming(at(0), "voter", ident.New(), Timing{Change: 2, Heartbeat: 100 * ms})
	for n := 1; n <= 3*ident.NodesMax; n++ {
		hear(fmt.Sprint("replaced", n), n)
		hear("learner", n)
	}
	if len(e.peers) != ident.NodesMax {
		t.Errorf("got %d records, want %d", len(e.peers), ident.NodesMax)
	}
	if got := e.timeoutOf("voter"); got != 100*ms {
		t.Errorf("the silent voter's timeout: got %v, want the 100ms that it has reported", got)
	}
	for id, want := range map[string]bool{"learner": true, "replaced1": false, fmt.Sprint("replaced", 3*ident.NodesMax): true} {
		if _, got := e.peers[id]; got != want {
			t.Errorf("a record of %s: got %v, want %v", id, got, want)
		}
	}
}
