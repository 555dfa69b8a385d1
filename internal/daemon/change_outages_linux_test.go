package daemon

import (
	"io"
	"net"
	"strings"
	"testing"

	"pen/internal/admin/control"
	"pen/test/lib/rig"
)

const (
	liveSite    = "listen 127.0.0.2:$PORT0 / server 0 address 127.0.0.1 port $PORT1"
	deadSite    = "listen 127.0.0.2:$PORT0 / server 0 address 127.0.0.1 port 1"
	deadMessage = "service default would have no working server: 127.0.0.1:1: connection refused"
)

// startLiveServer starts the server of liveSite.
func (w *world) startLiveServer() *rig.Backend {
	return rig.NewBackend(w.t, "s1", w.expand("127.0.0.1:$PORT1"))
}

// refusesOutage checks that a reply is a refusal that names the word, and that the server is still the live one.
func (w *world) refusesOutage(command, reply string, want ...string) {
	w.t.Helper()
	w.wantIn(command, reply, append(want, control.Refusal, "anyway")...)
	w.replies("config", w.expand("port $PORT1"))
}

func TestAChangeThatStopsASiteIsRefused(t *testing.T) {
	for _, s := range []situation{single, quorum, survivor} {
		t.Run(s.String(), func(t *testing.T) {
			inWorld(t, s, true, func(w *world) {
				w.startLiveServer()
				w.writeFile(liveSite)
				w.works("reload")
				w.writeFile(deadSite)
				for _, command := range []string{"reload check", "reload"} {
					w.refusesOutage(command, w.onSocket(command, noUpload), "pen0.conf:", deadMessage)
				}
				w.changeOver()
				w.revises("apply -", w.site(liveSite), "revision 1\n")
				for _, command := range []string{"apply - check", "apply -"} {
					w.refusesOutage(command, w.onSocket(command, w.site("# a comment", deadSite)), "site.conf:2: "+deadMessage)
				}
				for _, command := range []string{"edit -", "replace -"} {
					w.refusesOutage(command, w.onSocket(command, oneFile(1, "site.conf", w.text(deadSite))), deadMessage)
				}
				w.revises("apply - anyway", w.site(deadSite), "revision 2\n", "warning: site.conf:1: "+deadMessage)
				w.revises("apply -", w.site(liveSite), "revision 3\n")
				w.revises("rollback", noUpload, "revision 4\n")
			})
		})
	}
}

func TestNothingStandsInTheWayOfARepair(t *testing.T) {
	inWorld(t, single, true, func(w *world) {
		server := w.startLiveServer()
		w.writeFile(liveSite)
		w.works("reload")
		server.Stop()
		w.writeFile(deadSite)
		if reply := w.onSocket("reload", noUpload); strings.Contains(reply, "working server") {
			t.Errorf("got %q, want no objection", reply)
		}
	})
}

func TestTriesChangeNoServerAndHoldUpNoCommand(t *testing.T) {
	inWorld(t, single, true, func(w *world) {
		w.startLiveServer()
		w.writeFile(liveSite)
		w.works("reload")
		before := w.ask("servers")

		silent, err := net.Listen("tcp", w.expand("127.0.0.1:$PORT2"))
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		w.writeFile(liveSite, "health redis / health_port $PORT2 / health_timeout 60")
		reply := make(chan string)
		go func() { reply <- w.onSocket("reload", noUpload) }()
		for range 2 {
			try, err := silent.Accept()
			if err != nil {
				t.Fatal(err)
			}
			w.works("tracking 77")
			try.Close()
		}
		w.refusesOutage("reload", <-reply, "health redis: accepted, then closed")
		if got := w.ask("servers"); got != before {
			t.Errorf("the tries have turned\n%sinto\n%s", before, got)
		}
	})
}

func TestAChangeUndoesNoCommandThatCameDuringItsTries(t *testing.T) {
	for list, wantsRefusal := range map[string]bool{"1": true, "2": false} {
		t.Run(list, func(t *testing.T) {
			inWorld(t, single, true, func(w *world) {
				w.startLiveServer()
				w.writeFile(liveSite, "acl 1 deny 10.0.0.1 / acl 1 deny 10.0.0.2 / client_acl 1")
				w.works("reload")
				slow, err := net.Listen("tcp", w.expand("127.0.0.1:$PORT2"))
				if err != nil {
					w.t.Fatal(err)
				}
				defer slow.Close()
				w.writeFile(liveSite, "acl 1 deny 10.0.0.2 / client_acl 1", "health redis / health_port $PORT2 / health_timeout 60")
				reply := make(chan string)
				go func() { reply <- w.onSocket("reload", noUpload) }()
				try, err := slow.Accept()
				if err != nil {
					w.t.Fatal(err)
				}
				defer try.Close()
				w.works("acl " + list + " deny 10.0.0.66")
				io.WriteString(try, "+PONG\r\n")
				if got := <-reply; strings.HasPrefix(got, control.Refusal) != wantsRefusal {
					w.t.Errorf("got %q, want a refusal: %v", got, wantsRefusal)
				}
				w.replies("acl "+list, "10.0.0.66")
			})
		})
	}
}

func TestAReloadTriesWithTheProgramsOfTheNewFile(t *testing.T) {
	inWorld(t, single, true, func(w *world) {
		w.startLiveServer()
		w.writeFile(liveSite)
		w.works("reload")
		if err := rig.WriteProgram(w.expand("$DIR/check"), []byte("#!/bin/sh\necho sorry; exit 1\n")); err != nil {
			t.Fatal(err)
		}
		w.writeFile(liveSite, "health exec $DIR/check")
		for _, command := range []string{"reload check", "reload"} {
			w.refusesOutage(command, w.onSocket(command, noUpload), "would have no working server", "sorry")
		}
	})
}
