package logs

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
)

// logQueue decouples logging from a reader that may be slow, stalled or gone. Logging never blocks:
// messages that do not fit are dropped, counted, and reported when there is room again. Order is
// preserved.
type logQueue struct {
	// send delivers one message and reports whether that was possible. It may take
	// until end, and longer only if it can not be interrupted.
	send     func(m message, end time.Time) bool
	close    func() // after the last; nil: nothing to do
	messages chan message
	dropped  atomic.Uint64
}

// message is one line of the log, without its newline.
type message struct {
	at    time.Time
	level slog.Level
	line  []byte
}

const (
	queueRoom  = 1024
	queueSend  = time.Second // for one message
	queueFlush = time.Second // at the end, for all
)

func newLogQueue(send func(message, time.Time) bool) *logQueue {
	return &logQueue{send: send, messages: make(chan message, queueRoom)}
}

// put is the sink. It never waits.
func (l *logQueue) put(at time.Time, level slog.Level, line []byte) {
	select {
	case l.messages <- message{at, level, line}:
	default:
		l.dropped.Add(1)
	}
}

// run delivers what is queued until ctx ends, then what is left, for a second.
// It reports whether all of it got out. If not, one goroutine may stay behind in
// a write that nothing but the end of the process interrupts.
func (l *logQueue) run(ctx context.Context) bool {
	done := make(chan struct{})
	go l.deliver(ctx, done)
	<-ctx.Done()
	late := time.NewTimer(queueFlush)
	defer late.Stop()
	select {
	case <-done:
		return len(l.messages) == 0
	case <-late.C:
		return false
	}
}

// deliver is the goroutine of run.
func (l *logQueue) deliver(ctx context.Context, done chan<- struct{}) {
	defer close(done)
	if l.close != nil {
		defer l.close()
	}
	var reported uint64
	for {
		select {
		case m := <-l.messages:
			l.deliverOne(m, time.Now().Add(queueSend))
			if n := l.dropped.Load(); n != reported && len(l.messages) == 0 {
				l.deliverOne(dropMessage(n-reported), time.Now().Add(queueSend))
				reported = n
			}
		case <-ctx.Done():
			l.flush(time.Now().Add(queueFlush))
			return
		}
	}
}

// flush delivers what is there, until end.
func (l *logQueue) flush(end time.Time) {
	for time.Now().Before(end) {
		select {
		case m := <-l.messages:
			l.deliverOne(m, end)
		default:
			return
		}
	}
}

func (l *logQueue) deliverOne(m message, end time.Time) {
	if !l.send(m, end) {
		l.dropped.Add(1)
	}
}

// dropMessage is the message about lost messages.
func dropMessage(n uint64) message {
	return message{time.Now(), slog.LevelWarn, fmt.Appendf(nil, "log messages dropped count=%d", n)}
}
