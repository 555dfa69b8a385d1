package track

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/config"
	"pen/internal/health"
)

func planOf(t *testing.T, tracking config.Tracking) Plan {
	t.Helper()
	p, problems := NewPlan(&config.Local{Tracking: tracking}, "pen1", Plan{})
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	return p
}

func run(t *testing.T, tr *Tracker) {
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { tr.Run(ctx) })
	t.Cleanup(func() { stop(); running.Wait() })
}

var discard = slog.New(slog.DiscardHandler)

func verdict(t *testing.T, tr *Tracker, when, want string) {
	t.Helper()
	if got := fmt.Sprint(tr.Status().Err); got != want {
		t.Errorf("%s: got %q, want %q", when, got, want)
	}
}

func link(name string) config.Track { return config.Track{Text: "link " + name, Link: name} }

func TestLinkFallsAtOnceAndRisesSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		events := make(chan func(), 1)
		tr := New(planOf(t, config.Tracking{Tracks: []config.Track{link("eth1")}, Rise: 3}), Links{
			Up: func(string) error {
				if down.Load() {
					return errors.New("no carrier")
				}
				return nil
			},
			Watch: func(_ context.Context, changed func()) { events <- changed },
		}, func() {}, discard)
		run(t, tr)
		changed := <-events
		for _, before := range []string{"not checked yet", "no carrier"} {
			time.Sleep(1900 * time.Millisecond)
			verdict(t, tr, "before the third interval", "track link eth1: "+before)
			time.Sleep(200 * time.Millisecond)
			verdict(t, tr, "after it", "<nil>")
			for _, now := range []bool{true, false} {
				down.Store(now)
				changed()
				synctest.Wait()
				verdict(t, tr, "right after an event", "track link eth1: no carrier")
			}
		}
		if got := tr.Status().Falls; got != 2 {
			t.Errorf("got %d falls, want 2", got)
		}
	})
}

// A process that was suspended, or can not make its checks, must not rely on an old pass.
func TestPassExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var changes atomic.Int32
		tr := New(planOf(t, config.Tracking{Tracks: []config.Track{{Text: "80 tcp", Check: "tcp", Address: "127.0.0.1:80"}}}), Links{}, func() { changes.Add(1) }, discard)
		time.Sleep(time.Minute)
		if changes.Load() != 0 {
			t.Error("a change was reported before Run, when nobody is ready for it")
		}
		tr.monitor.Set(nil) // the test supplies the results
		run(t, tr)
		began := time.Now()
		time.Sleep(time.Second)
		tr.checked(tr.checks[0], health.Result{Began: began})
		time.Sleep(4*time.Second - time.Millisecond)
		verdict(t, tr, "within the bound", "<nil>")
		before := changes.Load()
		time.Sleep(2 * time.Millisecond)
		verdict(t, tr, "after it", "track 80 tcp: it has not passed for 5s")
		tr.checked(tr.checks[0], health.Result{Began: time.Now()})
		verdict(t, tr, "after the next pass", "<nil>")
		if got := changes.Load() - before; got != 2 {
			t.Errorf("%d of the 2 changes were reported", got)
		}
	})
}

func TestReloadKeepsTheVerdict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plan := func(names ...string) (p Plan) {
			p.Tracking = p.WithDefaults()
			for _, name := range names {
				p.Tracks = append(p.Tracks, link(name))
			}
			return p
		}
		tr := New(plan(), Links{Up: func(string) error { return errors.New("no carrier") }}, func() {}, discard)
		tr.Set(plan("a"))
		verdict(t, tr, "a new check on a node that passes", "<nil>")
		tr.checkLinks()
		tr.Set(plan("b", "a"))
		verdict(t, tr, "a failure goes before what is pending", "track link a: no carrier")
		tr.Set(plan("b"))
		verdict(t, tr, "a new check on a node that fails", "track link b: not checked yet")
		tr.Set(plan())
		verdict(t, tr, "without checks", "<nil>")
	})
}

func TestReloadDoesNotProlongAPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := planOf(t, config.Tracking{Tracks: []config.Track{link("a")}})
		tr := New(p, Links{Up: func(string) error { return nil }}, func() {}, discard)
		tr.checkLinks()
		for range 5 {
			verdict(t, tr, "within the bound", "<nil>")
			tr.Set(p)
			time.Sleep(time.Second)
		}
		verdict(t, tr, "after it", "track link a: it has not passed for 5s")
	})
}

func TestCheckOverAUnixSocket(t *testing.T) {
	dir, err := os.MkdirTemp("", "track") // t.TempDir is too long for a socket on some systems
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "s")
	l, err := net.Listen("unix", path)
	if err != nil || !strings.HasPrefix(path, "/") {
		t.Skip("no Unix sockets: ", err)
	}
	var status atomic.Int32
	status.Store(http.StatusOK)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(status.Load())) })}
	go server.Serve(l)
	defer server.Close()
	changed := make(chan struct{}, 100)
	tracking := config.Tracking{Tracks: []config.Track{{Text: "s", Check: "http /up", Address: path}}, Interval: 10 * time.Millisecond, Timeout: time.Minute}
	tr := New(planOf(t, tracking), Links{}, func() { changed <- struct{}{} }, discard)
	run(t, tr)
	<-changed
	verdict(t, tr, "at first", "<nil>")
	status.Store(http.StatusServiceUnavailable)
	<-changed
	if err := tr.Status().Err; err == nil || !strings.Contains(err.Error(), "503") {
		t.Errorf("got %v, want the status", err)
	}
}

func TestPasswordOutlivesItsFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l := &config.Local{Tracking: config.Tracking{Tracks: []config.Track{{Text: "6379 redis", Check: "redis", Address: "127.0.0.1:6379"}}, PasswordFile: file}}
	first := planOf(t, l.Tracking)
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	p, problems := NewPlan(l, "pen1", first)
	if got := p.health(p.Tracks[0], false).Server.Login.Password; got != "secret" || len(problems) != 1 || !problems[0].Warning {
		t.Errorf("at a reload: got password %q and %v", string(got), problems)
	}
	if _, problems := NewPlan(l, "pen1", Plan{}); len(problems) != 1 || problems[0].Warning {
		t.Errorf("at a start: got %v, want an error", problems)
	}
}

func TestPassOutlastsSlowRepeats(t *testing.T) {
	p := planOf(t, config.Tracking{FastInterval: time.Minute, Fall: 3})
	if fast := p.health(config.Track{}, false).FastInterval; fast != time.Minute || p.bound() < 2*fast {
		t.Errorf("repeats every %v and expires after %v, want a minute, and time for two repeats", fast, p.bound())
	}
}
