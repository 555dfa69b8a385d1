package commands

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"pen/state"
	"pen/state/standalone"
)

// late is a daemon that knows the settings after a while.
type late struct {
	alone
	err *error
}

func (l late) Ready() error { return *l.err }

// The log tells who has changed what, and nothing that was so before this process knew the
// settings.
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
