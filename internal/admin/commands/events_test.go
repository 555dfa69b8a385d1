package commands

import (
	"fmt"
	"testing"
	"time"

	"pen/internal/admin/facts"
	"pen/proxy"
)

func TestTransitionsAreReportedOnceAndBounded(t *testing.T) {
	var l serverEvents
	at := time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	down := proxy.ServerTransition{Service: "web", Server: 1, Name: "web2", Address: "10.0.1.2:80", Down: true, Reason: "connection refused"}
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
