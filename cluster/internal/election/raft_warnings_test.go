package election

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A node that is gone for a day must not fill the log with what raft says of it.
func TestRaftRepeatsItselfInFewLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		w := NewLogWriter(slog.New(slog.NewTextHandler(&log, nil)))
		for range 24 * 60 * 60 {
			for _, line := range []string{
				`[WARN]  failed to heartbeat to: peer=10.0.0.1:7950 error="connection refused"`,
				`[ERROR] failed to appendEntries to: peer="{Voter a 10.0.0.1:7950}"`,
				`[WARN]  failed to contact: server-id=a time=1s`,
				`[DEBUG] rejecting vote request since we have a leader`,
			} {
				if _, err := w.Write([]byte(line + "\n")); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Second)
		}
		if n := strings.Count(log.String(), "\n"); n < 10 || n > 20 {
			t.Errorf("%d lines in a day, want some 15:\n%s", n, log.String())
		}
		for _, c := range []struct {
			seconds int
			line    string
			want    int
		}{
			{20, "failed to heartbeat to: peer=10.0.0.1:7950", 0}, // that a node restarts others say
			{31, "failed to heartbeat to: peer=10.0.0.1:7950", 1},
			{1, "the disk is slow", 1},
			{60, "the disk is slow", 5},
		} {
			time.Sleep(time.Hour)
			log.Reset()
			for range c.seconds {
				_, _ = w.Write([]byte("[WARN]  " + c.line + "\n"))
				time.Sleep(time.Second)
			}
			if got := strings.Count(log.String(), "\n"); got != c.want {
				t.Errorf("%d seconds of %q after an hour: got %d lines, want %d", c.seconds, c.line, got, c.want)
			}
		}
	})
}

// A node that stops keeps no vote and no entry: nobody will hear of them. Raft's word for
// that is no trouble then, and at any other time it is.
func TestVoteAfterTheEndIsNoTrouble(t *testing.T) {
	w := NewLogWriter(slog.New(slog.DiscardHandler))
	for _, line := range []string{
		`[ERROR] raft: failed to persist vote: error="keep the vote: file already closed"`,
		`[ERROR] raft: failed to append to logs: error="file already closed"`,
	} {
		w.Stopping.Store(false)
		if got := w.level(line); got != slog.LevelWarn {
			t.Errorf("%s: got level %v, want a warning", line, got)
		}
		w.Stopping.Store(true)
		if got := w.level(line); got != slog.LevelDebug {
			t.Errorf("%s: got level %v when the node stops, want none", line, got)
		}
	}
}

// Scripts may read raft's lines by the key that the released version gave them.
func TestRaftLinesKeepTheirKey(t *testing.T) {
	var log bytes.Buffer
	_, _ = NewLogWriter(slog.New(slog.NewTextHandler(&log, nil))).Write([]byte("[WARN]  the disk is slow\n"))
	if want := `says="the disk is slow"`; !strings.Contains(log.String(), want) {
		t.Errorf("got %q, want %s in it", log.String(), want)
	}
}

func TestWhichOfRaftsLinesReachTheLog(t *testing.T) {
	const unreachable = "failed to heartbeat to: peer=10.0.0.1:7950"
	for _, c := range []struct {
		name     string
		stopping bool
		lines    []string
		pause    time.Duration // after each line
		want     int
	}{
		{"a peer restarts twice", false, []string{unreachable, unreachable}, time.Minute, 0},
		{"a failure follows an expected error", false, []string{"failed to vote: " + errVoteTooEarly.Error(), "failed to vote: I/O error"}, ms, 1},
		{"the disk fails while the node stops", true, []string{"failed to append to logs: I/O error"}, ms, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			w := NewLogWriter(slog.New(slog.NewTextHandler(&log, nil)))
			w.Stopping.Store(c.stopping)
			for _, line := range c.lines {
				w.Logger().Warn(line)
				time.Sleep(c.pause)
			}
			expect(t, c.name+": lines", strings.Count(log.String(), "\n"), c.want)
		})
	}
}

func TestTheRecordOfRaftsLinesIsBounded(t *testing.T) {
	w := NewLogWriter(slog.New(slog.DiscardHandler))
	for i := range 1000 {
		w.Logger().Warn(fmt.Sprint("warning ", i))
	}
	expectBetween(t, "kinds of lines", len(w.repeats), 1, 101)
}
