//go:build unix

package health

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

func TestProgramIsAsked(t *testing.T) {
	file := filepath.Join(t.TempDir(), "look")
	for _, c := range []struct{ text, want string }{
		{`[ "$1 $2" = "shop 1" ] && [ "$PEN_X" = 1 ]`, ""},
		{`echo; echo "disk full"; echo and more; exit 2`, `exit status 2: "disk full"`},
		{`exit 1`, "exit status 1, with no output"},
		{`kill -9 $$`, "signal: killed, with no output"},
		{`head -c 1000000 /dev/zero | tr '\0' x; exit 1`, `exit status 1: "` + strings.Repeat("x", maxQuoted) + `"...`},
		{`sleep 600`, "the program did not end in time, and was killed"},
	} {
		if err := os.WriteFile(file, []byte("#!/bin/sh\n"+c.text+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		check, err := ParseText("exec " + file)
		if err != nil {
			t.Fatal(err)
		}
		limit := 20 * time.Second
		if strings.HasPrefix(c.text, "sleep") {
			limit = 300 * time.Millisecond
		}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		got := ""
		if err = check.Run(ctx, &Server{Args: []string{"shop", "1"}, Env: []string{"PEN_X=1"}}); err != nil {
			got = err.Error()
		}
		cancel()
		if got = regexp.MustCompile(`in [0-9.]+ s`).ReplaceAllString(got, "in time"); got != c.want {
			t.Errorf("%s: got %q, want %q", c.text, got, c.want)
		}
	}
	check, _ := ParseText("exec /nowhere/look")
	if err := check.Run(t.Context(), &Server{}); err == nil || !strings.Contains(err.Error(), "the program cannot be run") {
		t.Errorf("got %v", err)
	}
}

// TestProgramThatHasWaitedHasItsWholeTime: the wait for one of the places is not the server's
// fault.
func TestProgramThatHasWaitedHasItsWholeTime(t *testing.T) {
	for range maxPrograms {
		programs <- struct{}{}
	}
	results := make(chan Result, 1)
	m := NewMonitor(func(_ int, r Result) {
		select {
		case results <- r:
		default:
		}
	})
	const limit = 200 * time.Millisecond
	m.Set(map[int]Plan{0: {Check: must("exec /bin/sleep"), Server: &Server{Args: []string{"600"}}, Interval: limit, Timeout: limit}})
	var run sync.WaitGroup
	t.Cleanup(run.Wait)
	run.Go(func() { m.Run(t.Context()) })
	time.Sleep(limit / 2) // others run for so long
	freed := time.Now()
	for range maxPrograms {
		<-programs
	}
	if r := <-results; time.Since(freed) < limit {
		t.Errorf("%v; it may take %v", r.Err, limit)
	}
}

func TestShortageSaysNothingAboutTheServer(t *testing.T) {
	var usual syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: usual.Max}); err != nil {
		t.Fatal(err)
	}
	got := must("exec /bin/sh").Run(t.Context(), &Server{})
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &usual); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(got, ErrUnable) {
		t.Errorf("without descriptors: got %v, want %v", got, ErrUnable)
	}
}
