package daemon

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/admin/control"
	"pen/internal/base/notice"
)

// replies checks that the reply to a command has all of want.
func (w *world) replies(command string, want ...string) {
	w.t.Helper()
	var reply strings.Builder
	ctx, notices := notice.Collect(w.t.Context())
	w.nodes[0].commands.Handle(ctx, control.Peer{UID: -1, Level: control.All}, w.expand(command), &reply)
	for _, n := range notices.Take() {
		fmt.Fprintln(&reply, n)
	}
	w.wantIn(command, reply.String(), want...)
}

func (w *world) wantIn(command, reply string, want ...string) {
	w.t.Helper()
	for _, part := range want {
		if !strings.Contains(reply, part) {
			w.t.Errorf("%s: got %q, want %q in it", command, reply, part)
		}
	}
}

// limitOthers makes the other nodes serve, with descriptors for fewer than 2000 connections. The
// services must listen on port 0.
func (w *world) limitOthers() {
	time.Sleep(time.Second)
	synctest.Wait()
	for _, n := range w.nodes[1:] {
		n.witness, n.files = false, 4000
	}
}

func TestEveryNodeChecksAChange(t *testing.T) {
	inWorld(t, quorum, false, func(w *world) {
		const anyPort, cause = "listen 127.0.0.2:0", "cannot serve this change: conn_max 9000 needs"
		w.writeFile(anyPort)
		w.works("reload")
		w.limitOthers()
		w.works("cluster drain $SELF")
		w.writeFile(anyPort, "conn_max 9000")
		for _, command := range []string{"reload check", "reload", "conn_max 9000"} {
			w.refuses(command, refusal{reason: cause, wayOut: "nothing was changed"})
		}
		w.works("cluster undrain $SELF")
		w.takeAddress()
		w.replies("reload check", "nothing was done", "warning: node", cause)
		w.replies("reload", "+ conn_max 9000", "warning: node", cause)

		w.stopNode(2)
		w.replies("conn_max 9500", "9500\nwarning: node", "has not checked")
		for _, command := range []string{"server 0 state maint", "ban 192.0.2.1", "cluster drain $OTHER"} {
			if reply := w.sendOnce(command, noUpload); strings.Contains(reply, "checked") {
				w.t.Errorf("%s has asked the other nodes: %s", command, reply)
			}
		}
	})
}

func TestReloadCheckTriesNewPorts(t *testing.T) {
	inWorld(t, single, true, func(w *world) {
		w.writeFile("listen 127.0.0.2:$PORT1")
		w.replies("reload check", "nothing was done")
		taken, err := net.Listen("tcp", w.expand("127.0.0.2:$PORT1"))
		if err != nil {
			t.Fatalf("the check has left the port open: %v", err)
		}
		defer taken.Close()
		w.replies("reload check", "error: listen on", "already in use")
	})
}
