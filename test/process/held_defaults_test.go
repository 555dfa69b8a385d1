//go:build linux

package process

import (
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"pen/test/rig"
	"pen/test/tier"
)

// A storedSite is a standalone node with data_dir that the last release has started.
type storedSite struct {
	*upgradable
	lines string // of its file, with "; " between them
}

func startedByLastRelease(d *daemon, lines string) *storedSite {
	d.t.Helper()
	s := &storedSite{upgradable: &upgradable{daemon: d, program: filepath.Join(d.dir, "pen")}}
	d.control = filepath.Join(d.dir, "ctl")
	s.install(filepath.Join(rig.LastRelease.Bin(d.t), "pen"))
	d.t.Cleanup(s.endAll)
	s.add(lines)
	s.launch()
	return s
}

// add appends lines to the file.
func (s *storedSite) add(lines string) {
	s.lines += lines + "; "
	rig.WriteFile(s.t, s.dir, "conf", strings.Join(s.expand(strings.Split(s.lines, "; ")), "\n"))
}

func (s *storedSite) launch() {
	s.t.Helper()
	args := rig.AsRoot("-f", "-F", filepath.Join(s.dir, "conf"), "-C", s.control, "--data-dir", filepath.Join(s.dir, "state"))
	s.Process = rig.Start(s.t, s.dir, s.program, args...)
	s.answers()
}

func (s *storedSite) restart() {
	s.t.Helper()
	must(s.t, syscall.Kill(s.pid(), syscall.SIGTERM))
	awaitThat(s.t, "pen has ended", func() bool { return len(s.processes()) == 0 })
	s.launch()
}

func (s *storedSite) takeOver() {
	s.t.Helper()
	s.upgrade()
	s.Process = nil // the successor is no child of the test
}

func (s *storedSite) reload() {
	s.t.Helper()
	if out, ok := s.daemon.penctl("reload"); !ok {
		s.t.Fatalf("reload: %s", out)
	}
}

// visit returns an error unless a new client gets an HTTP response.
func (s *storedSite) visit() error {
	client := http.Client{Timeout: rig.Patience, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + s.block.Listen())
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// waysToUpgrade start the installed program in place of the running one.
var waysToUpgrade = map[string]func(*storedSite){"restart": (*storedSite).restart, "upgrade": (*storedSite).takeOver}

func TestASiteWhoseCheckHasNeverPassedKeepsServing(t *testing.T) {
	tier.OnlyLong(t, "needs the last release")
	t.Parallel()
	for way, upgrade := range waysToUpgrade {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			d := place(t)
			var passes atomic.Bool
			for i := range 3 {
				webServer(t, d.backendAddr(i), nil, func(r *http.Request) int {
					if r.URL.Path == "/health" && !passes.Load() {
						time.Sleep(time.Duration(i/2) * 2 * time.Second) // the third server's verdict comes late
						return http.StatusNotFound
					}
					return http.StatusOK
				})
			}
			s := startedByLastRelease(d, "listen {listen}; health http /health; health_timeout 9; server a {a}; server b {b}")
			s.awaitProblems("default checks_ignored", "default server_down 0", "default server_down 1")
			s.install(rig.Pen(t))
			for _, step := range []struct {
				name string
				do   func()
			}{
				{"the upgrade", func() { upgrade(s) }},
				{"a restart", s.restart},
				{"a takeover", s.takeOver},
				{"a reload", s.reload},
				{"a new server", func() { s.add("server c {c}"); s.reload(); s.reload() }},
			} {
				step.do()
				time.Sleep(5 * time.Second) // for the first checks, and the job that ends the wait
				if err, policy := s.visit(), s.ask("health_all_down"); err != nil || policy != "serve\n" {
					t.Fatalf("after %s: got the error %v and health_all_down %s", step.name, err, policy)
				}
			}

			passes.Store(true)
			s.awaitReply("health_all_down", "refuse")
			passes.Store(false)
			awaitThat(t, "clients are refused", func() bool { return s.visit() != nil })
			s.restart()
			s.reload()
			s.awaitReply("health_all_down", "refuse")
		})
	}
}

func TestTwoPoolersStayInServiceUntilALineDecides(t *testing.T) {
	tier.OnlyLong(t, "needs the last release")
	t.Parallel()
	for _, tt := range []struct {
		way, line string
		decide    func(*storedSite)
	}{
		{"restart", "single_primary", (*storedSite).reload},
		{"restart", "no single_primary", (*storedSite).reload},
		{"upgrade", "single_primary", (*storedSite).reload},
		{"upgrade", "no single_primary", (*storedSite).reload},
		{"upgrade", "single_primary", (*storedSite).restart},
	} {
		t.Run(tt.way+" and "+tt.line, func(t *testing.T) {
			t.Parallel()
			d := place(t)
			poolers := startPoolers(d)
			s := startedByLastRelease(d, poolerLines)
			poolers.awaitSessions("a", "b")
			s.install(rig.Pen(t))
			waysToUpgrade[tt.way](s)
			s.awaitProblems("default two_primaries")
			poolers.restartFirst()
			s.reload()
			s.restart()
			poolers.awaitSessions("a", "b")
			s.awaitReply("doctor", "checks for a primary, but several servers may get writes")

			s.add(tt.line)
			tt.decide(s)
			poolers.restartFirst()
			if tt.line == "single_primary" {
				s.awaitReply("server a", "a_second_primary")
				poolers.awaitSessions("b")
				return
			}
			poolers.awaitSessions("a", "b")
			s.awaitProblems()
		})
	}
}
