package proxy

import (
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestLocksAreFreedOnlyWhileTheServerIsReached(t *testing.T) {
	const s = time.Second
	for _, tt := range []struct {
		name            string
		from, to, lasts time.Duration // of the server's silence, and of the suspension
		want            time.Duration // 0: never
	}{
		{name: "it answers throughout", lasts: time.Minute, want: lockTime},
		{name: "a short suspension", lasts: 9 * s},
		{name: "the switch restarts", to: 59 * s, lasts: 65 * s},
		{name: "one miss", from: 7 * s, to: 9 * s, lasts: time.Minute, want: 10*s + lockTime},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, got := time.Now(), time.Duration(0)
			if awaitSteady(t.Context(), func() bool { return time.Since(began) < tt.lasts }, func() error {
				if now := time.Since(began); tt.from <= now && now < tt.to {
					return os.ErrDeadlineExceeded
				}
				return nil
			}) {
				got = time.Since(began)
			}
			if got != tt.want {
				t.Errorf("%s: freed after %v, want %v", tt.name, got, tt.want)
			}
		})
	}
}
