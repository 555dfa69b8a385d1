package notify

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// withServers runs a Servers whose program takes a second and is only noted. runs returns what it
// has been run for since the last time, when all is quiet.
func withServers(t *testing.T, test func(n *Servers, runs func() []string, end func())) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var all []string
		n := NewServers("/bin/told", slog.New(slog.DiscardHandler))
		n.notify = func(ctx context.Context, c ServerChange) bool {
			mu.Lock()
			all = append(all, fmt.Sprintf("%s %s %v %s", c.Service, c.Server, c.Down, c.Reason))
			mu.Unlock()
			select {
			case <-time.After(time.Second):
				return true
			case <-ctx.Done():
				return false
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- n.Run(ctx) }()
		end := sync.OnceFunc(func() {
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
		defer end()
		test(n, func() []string {
			time.Sleep(time.Minute)
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			got := all
			all = nil
			return got
		}, end)
	})
}

func server(i int, down bool, reason string) ServerChange {
	return ServerChange{Service: "web", Server: fmt.Sprint(i), Down: down, Reason: reason}
}

// TestBurstsArePutTogether: while the program runs, only the last state of each server counts.
func TestBurstsArePutTogether(t *testing.T) {
	withServers(t, func(n *Servers, runs func() []string, _ func()) {
		n.Enqueue(server(0, true, "first"))
		synctest.Wait() // the program runs
		for i := range 100 {
			n.Enqueue(server(0, i%2 == 1, "flaps"))
			n.Enqueue(server(1, i%2 == 0, "flaps"))
		}
		n.Enqueue(server(2, true, "refused"))
		n.Enqueue(server(1, true, "stays away"))
		if got := n.Figures().Waiting; got != 2 {
			t.Errorf("%d wait, want 2", got)
		}
		want := []string{"web 0 true first", "web 2 true refused", "web 1 true stays away"}
		if got := runs(); !slices.Equal(got, want) {
			t.Errorf("ran %q, want %q", got, want)
		}
		n.Enqueue(server(1, false, "answers"))
		if got, want := runs(), []string{"web 1 false answers"}; !slices.Equal(got, want) {
			t.Errorf("ran %q, want %q", got, want)
		}
		if got, want := n.Figures(), (ServerFigures{Delivered: 4, Merged: 200}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestPendingNotificationsAreBounded(t *testing.T) {
	withServers(t, func(n *Servers, _ func() []string, _ func()) {
		n.Enqueue(server(-1, true, ""))
		synctest.Wait()
		for i := range maxWaiting + 7 {
			n.Enqueue(server(i, true, ""))
		}
		if got, want := n.Figures(), (ServerFigures{Waiting: maxWaiting, Dropped: 7}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
		for i := range maxWaiting {
			n.Enqueue(server(i, false, ""))
		}
		if got := n.Figures().Waiting; got != 0 {
			t.Errorf("%d wait, want none", got)
		}
	})
}

// TestShutdownDeliversWhatItCan: for as long as a process may wait with its end.
func TestShutdownDeliversWhatItCan(t *testing.T) {
	withServers(t, func(n *Servers, runs func() []string, end func()) {
		for i := range 10 {
			n.Enqueue(server(i, true, ""))
		}
		synctest.Wait()
		began := time.Now()
		end()
		if took := time.Since(began); took != notifyLast {
			t.Errorf("the end took %v, want %v", took, notifyLast)
		}
		f := n.Figures()
		if n := len(runs()); n < 5 || uint64(n) != f.Delivered+f.Failed || f.Dropped != 10-uint64(n) {
			t.Errorf("the program was run %d times, and counted were %+v", n, f)
		}
	})
}
