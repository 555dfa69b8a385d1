package commands

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/base/notice"
	"pen/proxy"
	"pen/state"
)

func TestTransitionsAreReportedOnceAndBounded(t *testing.T) {
	var l serverEvents
	at := time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	down := proxy.ServerTransition{Service: "web", Server: 1, Number: 1, Name: "web2", Address: "10.0.1.2:80", Down: true, Reason: "connection refused"}
	up := down
	up.Down, up.Reason = false, "answers again"
	l.note(&up, at) // nobody has heard that it was down
	l.note(&down, at)
	l.note(&down, at) // from the state, which has it from here
	l.note(&up, at)
	want := []string{"web: server 1 (web2, 10.0.1.2:80) is down: connection refused", "web: server 1 (web2, 10.0.1.2:80) is up: answers again"}
	if got := texts(l.list()); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for range maxServerEvents {
		l.note(&down, at)
		l.note(&up, at)
	}
	if n := len(l.list()); n != maxServerEvents || l.forgotten != maxServerEvents+2 {
		t.Errorf("%d are remembered and %d forgotten, want %d and %d", n, l.forgotten, maxServerEvents, maxServerEvents+2)
	}
}

func texts(all []facts.Event) (lines []string) {
	for _, e := range all {
		lines = append(lines, e.Text)
	}
	return lines
}

// standby is a node that learns of servers from the state only.
type standby struct{ standaloneNode }

func (standby) seesAllClients() bool { return false }

func TestWhatANodeReplaysAtItsStartIsNoEvent(t *testing.T) {
	h, ready := looker(t, 0), errors.New("not yet")
	h.Daemon, h.kind = late{err: &ready}, standby{}
	set := func(server int, failedAt state.Time) {
		t.Helper()
		op := state.SetServer{Index: server, Fields: state.FieldFailedAt, Server: state.Server{FailedAt: failedAt}}
		if r, err := h.State.Propose(t.Context(), state.Command{Ops: []state.Op{op}}); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
	}
	set(0, 1000)
	h.NoteView()
	set(0, 0)
	set(1, 2000)
	ready = nil
	h.NoteView()
	set(1, 0)
	h.NoteView()
	if got, want := texts(h.transitions.list()), []string{"default: server 1 (10.0.0.1:80) is up"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEventsHintAtTheHealthPort(t *testing.T) {
	h := looker(t, 0)
	for i, port := range []uint16{9000, 9000, 0} {
		h.NoteTransition(&proxy.ServerTransition{Service: "web", Server: i, Number: i, Down: true, Reason: "connection refused", CheckPort: port})
	}
	ctx, notices := notice.Collect(t.Context())
	adviseOfCheckPorts(ctx, h.transitions.list())
	if got, want := fmt.Sprint(notices.Take()), "[hint: web: the failed checks went to health_port 9000]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAuthorsInOneWord(t *testing.T) {
	for by, want := range map[string]string{
		"rollback 3 keep, control ann at n1":  "ann@n1",
		"leader 10.0.0.11":                    "leader@10.0.0.11",
		"control 10.0.0.7:40000 at 10.0.0.11": "10.0.0.7@10.0.0.11",
	} {
		if got := shortBy(by); got != want {
			t.Errorf("%q: got %q, want %q", by, got, want)
		}
	}
}

func TestEventsCallServersByTheNamesThatTheyHad(t *testing.T) {
	h := looker(t, 0)
	var at state.Time
	change := func(op state.Op) {
		t.Helper()
		at += 1000
		if r, err := h.State.Propose(t.Context(), state.Command{Time: at, By: "ann", Ops: []state.Op{op}}); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		h.NoteView()
	}
	name := func(name string) state.Op {
		return state.SetServer{Index: 1, Fields: state.FieldName, Server: state.Server{Name: name}}
	}
	weigh := func(server, weight int) state.Op {
		return state.SetServer{Index: server, Fields: state.FieldWeight, Server: state.Server{Weight: weight}}
	}
	change(state.SetLevel{Level: state.NewestLevel})
	for _, op := range []state.Op{name("web2"), weigh(1, 1), name("web9"), weigh(1, 3), weigh(0, 4)} {
		change(op)
	}
	check := func(when, second string) {
		t.Helper()
		want := []string{"ann: server 1 name web2", second, "ann: server 1 name web9", "ann: server web9 weight 3", "ann: server 0 weight 4"}
		if got := texts(h.settingEvents()); !slices.Equal(got[max(len(got)-len(want), 0):], want) {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
	check("as they happen", "ann: server web2 weight 1")
	h.serverNames.changes = nil
	check("after a restart", "ann: server 1 weight 1")
}
