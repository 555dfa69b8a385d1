// Package spool writes log lines asynchronously, for callers that must not block.
//
// It promises that Put never waits for a disk, a reader or a network, that a line
// is written whole or not at all and in the order of Put, that memory stays within
// MaxBuffered, and that every line that was not written is counted.
//
// Formatting the lines is up to the caller.
package spool

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/wait"
)

const (
	// MaxBuffered is how many bytes wait to be written at most.
	MaxBuffered = 4 << 20

	// MaxLine is the maximum length of a line, including the newline. Writes to a pipe are atomic
	// up to this size (PIPE_BUF).
	MaxLine = 4096

	// batchDelay is how long the first line of a batch waits for more. A busy log thus costs fifty
	// writes a second, and Put rarely has to wake the writer.
	batchDelay = 20 * time.Millisecond

	// keepBuffer is the largest buffer that is reused.
	keepBuffer = 1 << 20
)

// Target is where lines go. Only SetDeadline may be called concurrently.
type Target interface {
	// Write writes newline-terminated lines, and returns how many were lost and why.
	Write(lines []byte) (lost int, err error)

	// SetDeadline sets the deadline for current and future writes, if they can be interrupted.
	SetDeadline(end time.Time)

	Close() error
}

// Counts are the numbers of written and lost lines. Several spools may share them.
type Counts struct {
	Written atomic.Uint64
	Lost    atomic.Uint64
}

// Spool takes lines for one target.
type Spool struct {
	to      Target
	counts  *Counts
	onError func(error)
	wakeup  wait.Signal   // signalled by Put
	closing chan struct{} // closed by Close
	done    chan struct{}
	once    sync.Once

	mu     sync.Mutex // guards the rest
	lines  []byte
	closed bool
}

// New returns a spool that owns the target. onError is called once when writing starts to fail, and
// with nil when it succeeds again. Put may be called at once; lines are written when Run runs.
func New(to Target, counts *Counts, onError func(error)) *Spool {
	return &Spool{
		to: to, counts: counts, onError: onError,
		wakeup: wait.NewSignal(), closing: make(chan struct{}), done: make(chan struct{}),
	}
}

// Put queues newline-terminated lines, and drops and counts those that do not fit. It never blocks.
// It returns false if the spool is closed; the caller may then try its successor, if any.
func (s *Spool) Put(lines []byte) bool {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return false
	}
	first := len(s.lines) == 0
	for line := range bytes.Lines(lines) {
		if len(s.lines)+len(line) > MaxBuffered || len(line) > MaxLine {
			s.counts.Lost.Add(1)
		} else {
			s.lines = append(s.lines, line...)
		}
	}
	s.mu.Unlock()
	if first {
		s.wakeup.Send()
	}
	return true
}

// Run writes queued lines until Close, then flushes the rest and closes the target. It first waits
// up to patience for the previous spool, if any, so that their lines stay in order unless a disk
// hangs.
func (s *Spool) Run(before *Spool, patience time.Duration) {
	defer close(s.done)
	defer func() { _ = s.to.Close() }() // write errors were already reported
	if before != nil {
		late := time.NewTimer(patience)
		select {
		case <-before.done:
		case <-late.C:
		}
		late.Stop()
	}
	var lines []byte
	var broken, over bool
	for !over {
		select {
		case <-s.wakeup:
			s.pause()
		case <-s.closing:
		}
		lines, over = s.swap(lines)
		if len(lines) == 0 {
			continue
		}
		lost, err := s.to.Write(lines)
		s.counts.Lost.Add(uint64(lost))
		s.counts.Written.Add(uint64(bytes.Count(lines, newline) - lost))
		if (err != nil) != broken {
			broken = err != nil
			s.onError(err)
		}
	}
}

var newline = []byte{'\n'}

// pause waits for more lines, unless the spool ends.
func (s *Spool) pause() {
	t := time.NewTimer(batchDelay)
	defer t.Stop()
	select {
	case <-t.C:
	case <-s.closing:
	}
}

// swap returns the queued lines and reuses before as the new queue. After Close, once the queue is
// empty, it marks the spool closed.
func (s *Spool) swap(before []byte) (lines []byte, over bool) {
	if cap(before) > keepBuffer {
		before = nil
	}
	ending := wait.IsClosed(s.closing)
	s.mu.Lock()
	defer s.mu.Unlock()
	lines, s.lines = s.lines, before[:0]
	s.closed = ending && len(lines) == 0
	return lines, s.closed
}

// Close tells the spool to flush, until end if writes can be interrupted, and to close its target.
// It does not wait; see Done.
func (s *Spool) Close(end time.Time) {
	s.once.Do(func() {
		close(s.closing)
		s.to.SetDeadline(end)
	})
}

// Done is closed when Run has returned.
func (s *Spool) Done() <-chan struct{} { return s.done }
