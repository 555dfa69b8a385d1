package commands

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/facts"
	"pen/internal/standalone"
	"pen/state"
)

// logTo writes lines without a time.
func logTo(b *bytes.Buffer) *slog.Logger {
	return slog.New(slog.NewTextHandler(b, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
			return slog.Attr{}
		}
		return a
	}}))
}

// Each reason has its line within seconds, and many clients are few lines.
func TestRefusalsAreFewLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perSecond = 1000
		reasons := []string{"denied", "full", "proxy_header", "tls_handshake", "client_rate"}
		start := time.Now()
		refused := func() (all []facts.Event) {
			n := uint64(time.Since(start)/time.Second) * perSecond / uint64(len(reasons))
			for _, service := range []string{"mail", "web"} {
				for _, why := range reasons {
					all = append(all, facts.Event{Service: service, Why: why, Client: "10.0.0.101", Count: n})
				}
			}
			return all
		}
		var log bytes.Buffer
		ctx, end := context.WithCancel(t.Context())
		go logRefusals(ctx, logTo(&log), refused)
		const seconds = 600
		time.Sleep(seconds * time.Second)
		end()
		synctest.Wait()
		if n := strings.Count(log.String(), "\n"); n > seconds/5 {
			t.Errorf("%d lines in %d seconds", n, seconds)
		}
		for _, service := range []string{"mail", "web"} {
			for _, why := range []string{"client_acl denies it", "the service has no place for another connection", "it sent no PROXY header, or a bad one", "the TLS handshake failed"} {
				line := fmt.Sprintf("msg=\"clients are refused\" service=%s why=%q client=10.0.0.101 count=", service, why)
				if n := strings.Count(log.String(), line); n < 9 || n > 10 {
					t.Errorf("%d lines in ten minutes like %s\n%s", n, line, log.String())
				}
			}
		}
		if strings.Contains(log.String(), facts.RefusalText("client_rate")) {
			t.Errorf("a reason with a line of its own is logged twice:\n%s", log.String())
		}
	})
}

func TestRefusalsOfANewServiceAreLogged(t *testing.T) {
	var log bytes.Buffer
	logged := map[refusalKind]loggedRefusal{}
	now := time.Now()
	for _, count := range []uint64{0, 7, 7, 2} { // of another service with the name, at last
		logRefusal(logTo(&log), []facts.Event{{Service: "web", Why: "denied", Count: count}}, logged, now)
		now = now.Add(refusalLogAgain)
	}
	for _, want := range []string{"count=7\n", "count=2\n"} {
		if strings.Count(log.String(), want) != 1 {
			t.Errorf("no line, or several, with %s in\n%s", want, log.String())
		}
	}
}

// late is a daemon that knows the settings after a while.
type late struct {
	alone
	err *error
}

func (l late) Ready() error { return *l.err }

// The log tells who has changed what, and nothing that was so before this process knew the settings.
func TestChangesAreLogged(t *testing.T) {
	store, err := standalone.Open("", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ready := errors.New("not yet")
	var log bytes.Buffer
	h := New(Config{Daemon: late{err: &ready}, State: store, Log: logTo(&log)})
	at := time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	change := func(by string, ops ...state.Op) {
		t.Helper()
		at = at.Add(time.Second)
		if _, err := store.Propose(t.Context(), state.Command{By: by, Ops: append(ops, state.Timestamp{Wall: state.At(at)})}); err != nil {
			t.Fatal(err)
		}
	}
	port := func(n uint16) state.Op {
		return state.SetServer{Index: 1, Fields: state.FieldPort, Server: state.Server{Port: n}}
	}
	change("start", state.SetLevel{Level: state.NewestLevel})
	h.NoteView()
	change("start", port(80))
	ready = nil
	h.NoteView()
	if log.Len() > 0 {
		t.Errorf("what was before is logged:\n%s", log.String())
	}
	change("control 10.0.0.7:1234 at pen2", port(81))
	h.NoteView()
	h.NoteView()
	change("control unix uid 4000000000 pid 7", port(82))
	change("file", port(83))
	h.NoteView()
	const want = `msg="settings changed" by=10.0.0.7@pen2 change="server 1 port 81"
msg="settings changed" by=uid4000000000 change="server 1 port 82"
msg="settings changed" by=file change="server 1 port 83"
`
	if got := log.String(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	log.Reset()
	for n := range uint16(100) {
		change("file", port(1000+n))
	}
	h.NoteView()
	if n := strings.Count(log.String(), "\n"); n != maxMissedChanges || !strings.Contains(log.String(), "port 1099") {
		t.Errorf("%d lines for 100 changes at once, want the last %d:\n%s", n, maxMissedChanges, log.String())
	}
}
