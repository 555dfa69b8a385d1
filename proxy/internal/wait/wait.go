// Package wait has waits that end with a context, and what wakes those who wait.
package wait

import (
	"context"
	"time"
)

// Mutex is a mutex for what may take long, as an agreement does: the wait for it
// ends with a context.
type Mutex chan struct{}

// NewMutex returns one that is free.
func NewMutex() Mutex { return make(Mutex, 1) }

// Lock returns an error, and has not locked, if ctx ends first.
func (m Mutex) Lock(ctx context.Context) error {
	select {
	case m <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Unlock frees it.
func (m Mutex) Unlock() { <-m }

// Signal wakes a goroutine: once, however often it is sent before that receives.
type Signal chan struct{}

// NewSignal returns one that was not sent.
func NewSignal() Signal { return make(Signal, 1) }

// Send never waits.
func (s Signal) Send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Sleep waits for d, and reports whether ctx has lasted that long.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
