package commands

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/proxy"
	"pen/state"
)

// TestStateOfAServer: what stands at the end of its line.
func TestStateOfAServer(t *testing.T) {
	const now = 100_000
	noon := time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	refused := fmt.Errorf("connect: %w", syscall.ECONNREFUSED)
	for _, c := range []struct {
		name    string
		server  state.Server
		figures proxy.ServerStats
		want    string
	}{
		{"nothing known", state.Server{}, proxy.ServerStats{}, "state up"},
		{"failed here", state.Server{}, proxy.ServerStats{FailedAt: now - 12_345, Skipped: true, Reason: refused}, "state failed since 12 why refused"},
		{"another node has seen it", state.Server{}, proxy.ServerStats{FailedAt: now - 12_345, Skipped: true}, "state failed since 12"},
		{"it answers nobody", state.Server{}, proxy.ServerStats{Silent: state.Down{Since: now - 7000, Reason: "no answer"}, Skipped: true}, "state silent since 7 why no_answer"},
		{"nor takes connections", state.Server{}, proxy.ServerStats{Silent: state.Down{Since: 1}, FailedAt: now - 2000, Skipped: true, Reason: refused}, "state failed since 2 why refused"},
		{"a failure that is over", state.Server{}, proxy.ServerStats{Reason: refused}, "state up"},
		{"out for a time", state.Server{OutUntil: state.At(noon)}, proxy.ServerStats{}, "state out until 2026-11-22T12:00:00Z by root@10.0.0.11"},
		{"out, and failed", state.Server{OutUntil: state.Forever}, proxy.ServerStats{FailedAt: 5, Skipped: true}, "state out until forever by root@10.0.0.11"},
		{"its time is over", state.Server{OutUntil: now - 1}, proxy.ServerStats{}, "state up"},
		{"retired", state.Server{Host: "0.0.0.0", IP: netip.MustParseAddr("0.0.0.0")}, proxy.ServerStats{}, "state unused"},
		{"a name that has no address yet", state.Server{Host: "web1.example", Port: 80}, proxy.ServerStats{}, "state unused why unresolved host web1.example"},
	} {
		if c.server.Address == (state.Address{}) {
			c.server.Address, c.server.Port = state.Address{Host: "10.0.0.1", IP: netip.MustParseAddr("10.0.0.1")}, 80
		}
		l := &serverLines{
			Service: &state.Service{Name: "web", Settings: state.Defaults(), Servers: []state.Server{c.server}},
			figures: []proxy.ServerStats{c.figures}, now: now, wall: state.Time(now).Time().UTC(), probed: true,
			takenOutBy: map[int]string{0: "root@10.0.0.11"},
		}
		if got := l.condition(0); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// TestWhoHasTakenAServerOut: the last one, in one word.
func TestWhoHasTakenAServerOut(t *testing.T) {
	for by, want := range map[string]string{
		"control unix uid 4294967 pid 4711 at 10.0.0.11": "uid4294967@10.0.0.11",
		"control 127.0.0.1:4711":                         "127.0.0.1",
		"control [::1]:4711 at 10.0.0.11":                "::1@10.0.0.11",
		"restore of /b: 2 clients, control 10.0.0.7:1":   "10.0.0.7",
	} {
		if got := shortBy(by); got != want {
			t.Errorf("%s: got %s, want %s", by, got, want)
		}
	}
	m := state.New()
	m.Apply(state.Command{Ops: []state.Op{state.SetLevel{Level: 3}}})
	for _, by := range []string{"control 10.0.0.7:1", "control 10.0.0.8:1"} {
		m.Apply(state.Command{By: by, Ops: []state.Op{state.SetServer{Index: 1, Fields: state.FieldOutUntil, Server: state.Server{OutUntil: state.Forever}}}})
	}
	m.Apply(state.Command{By: "control 10.0.0.9:1", Ops: []state.Op{state.SetServer{Index: 1, Fields: state.FieldWeight}}})
	l := &serverLines{Service: m.View().Services[0], changes: m.View().Changes()}
	if got := l.by(1) + l.by(0); got != "10.0.0.8" {
		t.Errorf("got %s", got)
	}
}

func TestWhyAConnectFails(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{syscall.ECONNREFUSED, "refused"},
		{&net.OpError{Op: "dial", Err: syscall.EHOSTUNREACH}, "unreachable"},
		{context.DeadlineExceeded, "timeout"},
		{syscall.ETIMEDOUT, "timeout"},
		{errors.New("no such thing"), "no_such_thing"},
		{errors.New(strings.Repeat("long ", 99)), strings.Repeat("long_", 12)},
	} {
		if got := whyText(c.err); got != c.want {
			t.Errorf("%v: got %s, want %s", c.err, got, c.want)
		}
	}
}

// TestLinesOfServersCanBeReadByPairs: whatever the settings are, no value has blanks.
func TestLinesOfServersCanBeReadByPairs(t *testing.T) {
	l := &serverLines{
		Service: &state.Service{Settings: state.Defaults(), Servers: []state.Server{{Host: "10.0.0.1", IP: netip.MustParseAddr("10.0.0.1"), Port: 80, Name: "web1"}}},
		figures: []proxy.ServerStats{{FailedAt: 5, Skipped: true, Reason: errors.New("no buffer space available"), FirstByte: 12_345 * time.Microsecond}}, now: 5000,
	}
	var b strings.Builder
	w := bufio.NewWriter(&b)
	l.write(w, 0)
	_ = w.Flush()
	want := "0 addr 10.0.0.1 port 80 conn 0 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 name web1 state failed since 4 why no_buffer_space_available first_byte_ms 12\n"
	if b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}
