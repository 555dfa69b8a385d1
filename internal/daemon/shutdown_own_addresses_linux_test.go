package daemon

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// restartWithoutVIP restarts the cluster without its virtual address.
func (w *world) restartWithoutVIP() {
	for i := range w.nodes {
		w.stopNode(i)
	}
	for i := range w.nodes {
		text, _ := os.ReadFile(w.file(i))
		w.put(filepath.Base(w.file(i)), regexp.MustCompile(`(?m)^vip .*$`).ReplaceAllString(string(text), ""))
		w.startNode(i)
	}
	w.await("the restart", func() bool { return w.nodes[0].Ready() == nil && w.nodes[0].clusterNode().Status().Quorum })
}

// stopWithIdleClient shuts the first node down while it has a client at an own address, and returns how
// long that took. The stop is cut short at the limit.
func (w *world) stopWithIdleClient(drainTimeout string, limit time.Duration) time.Duration {
	server, err := net.Listen("tcp", "127.0.0.1:0") // its backlog accepts
	if err != nil {
		w.t.Fatal(err)
	}
	defer server.Close()
	for _, command := range []string{"server 0 " + server.Addr().String(), "drain_timeout " + drainTimeout} {
		w.works(command)
	}
	var client net.Conn
	w.await("the listener", func() bool { client, err = net.Dial("tcp", w.expand("127.0.0.2:$PORT0")); return err == nil })
	defer client.Close()
	w.sees("connections", "state open")
	began := time.Now()
	ctx, cancel := context.WithTimeout(w.t.Context(), limit)
	defer cancel()
	w.nodes[0].node.(*member).shutdown(ctx)
	return time.Since(began)
}

func TestAnIdleClientOfAnOwnAddressDelaysAStopOnlyBriefly(t *testing.T) {
	tier.NotQuick(t, "waits for a drain")
	inWorld(t, quorum, true, func(w *world) {
		w.works("serve_standby")
		if took := w.stopWithIdleClient("3600", rig.Patience); took < maxOwnDrain || took >= rig.Patience {
			t.Errorf("the stop took %v, want it to end by itself after %v", took, maxOwnDrain)
		}
	})
}

func TestWithoutVirtualAddressesAStopWaitsForDrainTimeout(t *testing.T) {
	tier.NotQuick(t, "waits for a drain")
	inWorld(t, quorum, true, func(w *world) {
		w.restartWithoutVIP()
		if took := w.stopWithIdleClient("4", rig.Patience); took < 4*time.Second || took >= rig.Patience {
			t.Errorf("the stop took %v, want it to end by itself after 4 s", took)
		}
	})
}
