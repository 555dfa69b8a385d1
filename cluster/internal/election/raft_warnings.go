package election

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// LogWriter passes raft's warnings on. Of what goes on for long there is a line at once, and
// then each time that it has lasted twice as long as at the last one.
type LogWriter struct {
	log      *slog.Logger
	Stopping atomic.Bool // this node is

	mu      sync.Mutex
	repeats map[string]repeatedLine // by kind
}

// repeatedLine is a kind of line that raft says again and again.
type repeatedLine struct{ since, last, loggedAt time.Time }

const (
	// unreachableDelay is how long raft does not reach a node before the log has its word for it. That a node is
	// gone is told at once, and by its name.
	unreachableDelay  = 30 * time.Second
	minRepeatInterval = 5 * time.Second  // between two lines of a kind, at least
	repeatReset       = 10 * time.Minute // after which it is said as if for the first time
)

// NewLogWriter makes one for a life of raft.
func NewLogWriter(log *slog.Logger) *LogWriter {
	return &LogWriter{log: log, repeats: map[string]repeatedLine{}}
}

// expectedWarnings is what raft warns of whenever a node starts, catches up or stops, and an
// end is what it says when this node stops: it keeps no vote and no entry any more, and
// sends none.
var (
	expectedWarnings = []string{
		errVoteTooEarly.Error(), errInFallback.Error(), "appendEntries rejected, sending older logs", "failed to get previous log", "duplicate requestVote from",
		"peer has newer term, stopping replication", "rejecting vote request since", "clearing log suffix", "refused: closed: shutting down", "failed to flush response", errResigned.Error(), errNotLeader.Error(),
		"heartbeat timeout reached",
	}
	shutdownWarnings = []string{"use of closed network connection", "transport shutdown", "failed to decode incoming command", "raft is already shutdown", os.ErrClosed.Error()}
)

// unreachableErrors is what raft says of a node that it does not reach, each in one go.
var unreachableErrors = []string{"failed to heartbeat to", "failed to appendEntries to", "failed to make requestVote RPC", "failed to contact"}

// level tells how much a line is worth.
func (w *LogWriter) level(line string) slog.Level {
	in := func(s string) bool { return strings.Contains(line, s) }
	if slices.ContainsFunc(expectedWarnings, in) || w.Stopping.Load() && slices.ContainsFunc(shutdownWarnings, in) {
		return slog.LevelDebug
	}
	return slog.LevelWarn
}

func (w *LogWriter) Write(b []byte) (int, error) {
	line := strings.TrimSpace(string(b))
	_, line, _ = strings.Cut(line, "] ")
	line = strings.TrimSpace(line)
	level := w.level(line)
	kind, _, _ := strings.Cut(line, ": ")
	delay := time.Duration(0)
	if slices.Contains(unreachableErrors, kind) {
		kind, delay = unreachableErrors[0], unreachableDelay
	}
	kind = level.String() + kind
	if w.shouldLog(kind, time.Now(), delay) {
		w.log.Log(context.Background(), level, "raft", "text", line)
	}
	return len(b), nil
}

// shouldLog notes a line of a kind and reports whether the log gets it. What has a delay is told when it has lasted that long.
func (w *LogWriter) shouldLog(kind string, now time.Time, delay time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	r, known := w.repeats[kind]
	silence := now.Sub(r.last)
	if !known || silence > repeatReset || r.loggedAt.IsZero() && silence > delay {
		if len(w.repeats) > 100 {
			clear(w.repeats)
		}
		r = repeatedLine{since: now}
	}
	r.last = now
	due := now.Sub(r.since) >= delay
	if !r.loggedAt.IsZero() {
		due = now.Sub(r.loggedAt) >= max(minRepeatInterval, r.loggedAt.Sub(r.since))
	}
	if due {
		r.loggedAt = now
	}
	w.repeats[kind] = r
	return due
}
