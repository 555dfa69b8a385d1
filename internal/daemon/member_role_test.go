package daemon

import (
	"log/slog"
	"strings"
	"testing"

	"pen/internal/base/wait"
	"pen/internal/node/holder"
)

// Going from a lease to a grant and back is news for systemd, but no takeover.
func TestAGrantIsNoTakeover(t *testing.T) {
	var log strings.Builder
	updates := 0
	m := &member{log: slog.New(slog.NewTextHandler(&log, nil)), roleChange: wait.NewSignal(), updateSystemd: func() { updates++ }}
	m.roles.OnChange = m.roleChanged
	events := []holder.Event{
		holder.SettingsKnown, holder.TermBegan, holder.GrantBegan, holder.GrantEnded, holder.AddressesUp, holder.GrantBegan, holder.GrantEnded,
	}
	for _, e := range events {
		m.roles.Handle(e, 3)
	}
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "taking the addresses") {
		t.Errorf("the log is\n%swant one takeover, and nothing else", got)
	}
	if updates != len(events) {
		t.Errorf("%d updates for systemd, want %d", updates, len(events))
	}
}
