package notify

import (
	"bytes"
	"context"
	"log/slog"
	"time"

	"pen/internal/program"
)

// What a program may use.
const (
	notifyTime  = 30 * time.Second // to run
	notifyLast  = 5 * time.Second  // to run when the process is about to end
	notifyLines = 100              // of its output that are logged
	notifyLine  = 512              // bytes of each of them
)

// runner runs a program, and tells the log what became of it.
type runner struct {
	file        string
	log         *slog.Logger
	limit, last time.Duration // notifyTime, notifyLast
}

func newRunner(file string, log *slog.Logger) runner {
	return runner{file: file, log: log, limit: notifyTime, last: notifyLast}
}

// run runs the program once, until it or ctx ends. The log tells about what it was, and also more
// where it tells how that went. It reports whether the program has succeeded.
func (r *runner) run(ctx context.Context, args, env []string, about []any, more ...any) (ok bool) {
	out := &lines{log: r.log.With(about...)}
	began := time.Now()
	err := program.Run(ctx, &program.Command{File: r.file, Args: args, Env: env, Output: out})
	out.end()
	log := r.log.With("program", r.file).With(about...).With(more...)
	took := time.Since(began).Round(time.Millisecond)
	switch {
	case ctx.Err() != nil:
		log.Error("notify program killed: it ran for too long", "took", took)
	case err != nil:
		log.Error("notify program", "err", err)
	default:
		log.Info("notified", "took", took)
		return true
	}
	return false
}

// lines logs what a program says, line by line, up to a bound.
type lines struct {
	log   *slog.Logger
	rest  []byte // of the last line
	count int
}

func (l *lines) Write(b []byte) (int, error) {
	for line := range bytes.Lines(b) {
		whole := line[len(line)-1] == '\n'
		if room := notifyLine - len(l.rest); room > 0 {
			l.rest = append(l.rest, line[:min(len(line), room)]...)
		}
		if whole {
			l.end()
		}
	}
	return len(b), nil
}

// end logs the line that is there.
func (l *lines) end() {
	line := bytes.TrimRight(l.rest, "\r\n")
	l.rest = l.rest[:0]
	if len(line) == 0 {
		return
	}
	l.count++
	switch {
	case l.count <= notifyLines:
		l.log.Info("notify program says", "line", string(line))
	case l.count == notifyLines+1:
		l.log.Warn("notify program says more, which is not logged", "lines", notifyLines)
	}
}
