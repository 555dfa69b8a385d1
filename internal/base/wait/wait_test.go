package wait

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestBroadcastWakesThoseWhoAskedBefore(t *testing.T) {
	var b Broadcast
	b.Send()
	first, second := b.Next(), b.Next()
	if IsClosed(first) {
		t.Error("closed by an earlier Send")
	}
	b.Send()
	if !IsClosed(first) || !IsClosed(second) || IsClosed(b.Next()) {
		t.Errorf("closed: first %v, second %v, a later one %v; want true, true, false", IsClosed(first), IsClosed(second), IsClosed(b.Next()))
	}
}

func TestUntilEndsWithTheCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late := errors.New("late")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 25*time.Second, late)
		defer cancel()
		calls := 0
		if err := Until(ctx, 10*time.Second, func() bool { calls++; return false }); !errors.Is(err, late) || calls != 3 {
			t.Errorf("got %v after %d calls, want %v after 3", err, calls, late)
		}
	})
}
