package daemon

import (
	"testing"

	"pen/proxy"
	"pen/state"
)

func TestOnlyAServerThatServesNobodyMayLoseItsAddress(t *testing.T) {
	down := state.Down{Since: 1, Reason: "connection refused"}
	for _, tt := range []struct {
		name   string
		server proxy.ServerStats
		want   bool
	}{
		{"works", proxy.ServerStats{}, false},
		{"is taken out", proxy.ServerStats{Skipped: true}, false},
		{"fails its check", proxy.ServerStats{Down: down, Skipped: true}, true},
		{"fails its check, and still has a session", proxy.ServerStats{Down: down, Skipped: true, Conns: 1}, false},
		{"has failed a client, and another is connecting", proxy.ServerStats{FailedAt: 1, Conns: 1, Pending: 1}, true},
		{"has failed a client", proxy.ServerStats{FailedAt: 1}, true},
		{"fails a check that is ignored", proxy.ServerStats{Down: down}, false},
		{"fails a check that is ignored, and a client", proxy.ServerStats{Down: down, FailedAt: 1}, true},
	} {
		if got := mayBeRemoved(&tt.server); got != tt.want {
			t.Errorf("a server that %s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
