package daemon

import (
	"context"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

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

		port := w.writeSlowCheck(liveSite)
		reply := make(chan string)
		go func() { reply <- w.onSocket("reload", noUpload) }()
		for range 2 {
			try := w.awaitTry(port)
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
				port := w.writeSlowCheck(liveSite, "acl 1 deny 10.0.0.2 / client_acl 1")
				reply := make(chan string)
				go func() { reply <- w.onSocket("reload", noUpload) }()
				try := w.awaitTry(port)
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

// writeSlowCheck makes the file's next reload wait for a check of a port that the test answers.
func (w *world) writeSlowCheck(lines ...string) net.Listener {
	port, err := net.Listen("tcp", w.expand("127.0.0.1:$PORT2"))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { port.Close() })
	w.writeFile(append(lines, "health redis / health_port $PORT2 / health_timeout 60")...)
	return port
}

func (w *world) awaitTry(port net.Listener) net.Conn {
	try, err := port.Accept()
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { try.Close() })
	return try
}

func TestAChangeWithoutTimeForItsTriesIsRefused(t *testing.T) {
	inWorld(t, single, true, func(w *world) {
		w.startLiveServer()
		w.writeFile(liveSite)
		w.works("reload")
		w.writeSlowCheck(liveSite)
		for command, want := range map[string]string{"reload check": "no time was left", "reload check anyway": "nothing was done"} {
			ctx, cancel := context.WithTimeout(w.t.Context(), commitTime+100*time.Millisecond)
			var reply strings.Builder
			w.nodes[0].commands.Handle(ctx, control.Peer{Level: control.All}, command, &reply)
			cancel()
			w.wantIn(command, reply.String(), want)
		}
	})
}

// startPenctl sends a command as penctl does. It returns once the node has the command. interrupt is Ctrl-C, and
// ended is closed when the node has dealt with the command.
func (w *world) startPenctl(command string) (interrupt func(), ended <-chan struct{}) {
	began, done := make(chan struct{}), make(chan struct{})
	server := control.New(control.Options{Handler: func(ctx context.Context, from control.Peer, line string, out io.Writer) {
		close(began)
		defer close(done)
		w.nodes[0].commands.Handle(ctx, from, line, out)
	}})
	if err := server.Listen(w.t.Context(), filepath.Join(w.dir, "c"), false); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { server.Close() })
	go server.Run(w.t.Context())
	ctx, cancel := context.WithCancel(w.t.Context())
	var penctl sync.WaitGroup
	penctl.Go(func() { control.Client{Addr: server.Addr()}.Ask(ctx, command) })
	<-began
	return func() {
		cancel()
		penctl.Wait()
	}, done
}

func TestAnInterruptedChangeIsNotMade(t *testing.T) {
	inWorld(t, single, true, func(w *world) {
		w.startLiveServer()
		w.writeFile(liveSite)
		w.works("reload")
		port := w.writeSlowCheck(liveSite)
		interrupt, ended := w.startPenctl("reload")
		try := w.awaitTry(port)
		interrupt()
		io.WriteString(try, "+PONG\r\n")
		<-ended
		if got := w.ask("config"); strings.Contains(got, "redis") {
			w.t.Errorf("got the settings\n%swant the former ones", got)
		}
	})
}

func TestARollbackThatWasInterruptedInItsWaitIsNotMade(t *testing.T) {
	inWorld(t, single, true, func(w *world) {
		w.startLiveServer()
		w.writeFile(liveSite)
		w.works("reload")
		w.changeOver()
		w.revises("apply -", w.site(liveSite), "revision 1\n")
		w.revises("apply -", w.site(liveSite, "tracking 77"), "revision 2\n")
		w.nodes[0].reloadMu.Lock() // as another change does during its tries
		interrupt, ended := w.startPenctl("rollback")
		interrupt()
		w.nodes[0].reloadMu.Unlock()
		<-ended
		w.revises("rollback", noUpload, "revision 3\n")
	})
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
