package daemon

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pen/internal/admin/commands"
	"pen/internal/admin/control"
	"pen/internal/admin/metrics"
	"pen/internal/admin/web"
	"pen/internal/config"
	"pen/internal/node/dns"
	"pen/internal/node/logs"
	"pen/proxy"
	"pen/proxy/direct"
	"pen/state/standalone"
)

// started is a node that stands alone and has read a file. Nothing of it runs.
func started(t *testing.T, file string, args ...string) *daemon {
	t.Helper()
	path := filepath.Join(t.TempDir(), "conf")
	writeLines(t, path, file)
	quiet := slog.New(slog.DiscardHandler)
	store, err := standalone.Open("", quiet)
	if err != nil {
		t.Fatal(err)
	}
	d := &daemon{
		log: quiet, logOutput: logs.NewOutput(io.Discard, 0), hooks: noHooks, files: 1 << 20,
		control: control.New(control.Options{}), metrics: metrics.New(metrics.Options{}),
		discoverer: new(dns.Discoverer),
	}
	line, err := config.ParseArgs(append([]string{"-F", path}, args...))
	if err != nil {
		t.Fatal(err)
	}
	d.file = &fileSettings{line: line}
	n := standaloneNode{store, d}
	d.setNode(n, n, store)
	d.logs = logs.NewClients(quiet, io.Discard, func(string) error { return nil })
	d.proxy = proxy.New(proxy.Options{Log: quiet, Clock: d.clock, Propose: d.committer.record})
	d.direct = direct.New(direct.Options{Log: quiet})
	d.commands = commands.New(commands.Config{Daemon: d, Log: quiet, State: store, Clock: d.clock, Proxy: d.proxy, Direct: d.direct})
	d.web = web.New(web.Options{Node: d.commands, Metrics: d.metrics.ServeMetrics})
	statements, err := config.ParseFile(path)
	if err != nil {
		t.Fatal(err)
	}
	plan, err := d.file.planStart(t.Context(), statements)
	if err != nil {
		t.Fatal(err)
	}
	d.lastLocal = plan.Local
	d.applyLocal(plan.Local)
	seed, err := d.file.seed(plan, "start")
	if err != nil {
		t.Fatal(err)
	}
	if err := n.start(t.Context(), seed); err != nil {
		t.Fatal(err)
	}
	return d
}

// writeLines writes a file whose lines are apart by " / ".
func writeLines(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, " / ", "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// ask puts a command to the control port's handler.
func ask(d *daemon, command string) string {
	var reply bytes.Buffer
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	d.commands.Handle(ctx, control.Peer{UID: -1, Level: control.All}, command, &reply)
	return reply.String()
}

// TestReload has the cases of the table at reload.Ops, for what a setting can be: what the file said,
// what somebody has done by hand since, what the file says now, and what a question is answered
// then.
func TestReload(t *testing.T) {
	const server = "server 0 address 10.0.0.1 port 80"
	for _, c := range []struct {
		last, hand, now string
		ask             string
		merged, classic string
	}{
		{"timeout 4", "", "timeout 4", "timeout", "4", "4"},
		{"timeout 4", "timeout 9", "timeout 4", "timeout", "9", "4"},
		{"timeout 4", "timeout 9", "timeout 5", "timeout", "5", "5"},
		{"timeout 4", "timeout 9", "", "timeout", "3", "3"},
		{"", "timeout 9", "timeout 5", "timeout", "5", "5"},
		{"", "timeout 9", "", "timeout", "9", "9"},

		{server + " max 4", "server 0 max 9", server + " max 4", "servers", " max 9 ", " max 4 "},
		{server + " max 4", "server 0 max 9", server + " max 5", "servers", " max 5 ", " max 5 "},
		{server + " max 4", "server 0 max 9", server, "servers", " max 0 ", " max 0 "},
		{server, "server 0 max 9", server, "servers", " max 9 ", " max 9 "},
		{server, "no server 0", server, "servers", "", "0 addr 10.0.0.1"},
		{"", server, "", "servers", "0 addr 10.0.0.1", "0 addr 10.0.0.1"},

		{"service web", "no service web", "service web", "services", "default", "web"},
		{"service web", "", "", "services", "default", "default"},
		{"", "service web", "", "services", "web", "web"},

		{"acl 3 permit 10.0.0.0/8", "acl 3 deny 10.1.0.0/16", "acl 3 permit 10.0.0.0/8", "diff", "+ acl 3 deny", "no difference"},
		{"acl 3 permit 10.0.0.0/8", "acl 3 deny 10.200.0.0/16", "acl 3 permit 10.0.0.0/9", "diff", "+ acl 3 deny", "no difference"},
		{"acl 3 permit 10.0.0.0/8", "acl 3 deny 10.1.0.0/16", "", "diff", "+ acl 3 deny", "no difference"},
		{"", "acl 3 deny 10.1.0.0/16", "", "diff", "+ acl 3 deny", "+ acl 3 deny"},

		// The settings of the process are in no state.
		{"debug 1", "debug 2", "debug 1", "debug", "1", "1"},
		{"debug 1", "debug 2", "", "debug", "0", "0"},
		{"", "debug 2", "", "debug", "2", "2"},
	} {
		for _, keeps := range []bool{true, false} {
			d := started(t, c.last)
			want := c.classic
			if keeps {
				local := *d.local.Load()
				local.DataDir = "somewhere"
				d.local.Store(&local)
				want = c.merged
			}
			if reply := ask(d, c.hand); c.hand != "" && strings.HasPrefix(reply, control.Refusal) {
				t.Fatalf("%s: %s", c.hand, reply)
			}
			writeLines(t, d.local.Load().File, c.now)
			for _, time := range []string{"first", "second"} { // which finds nothing to do
				if _, err := d.Reload(t.Context(), "test", false); err != nil {
					t.Fatalf("%q after %q and %q: %v", c.now, c.last, c.hand, err)
				}
				got := ask(d, c.ask)
				if !strings.Contains(got, want) || want == "" && got != "" || want == "default" && strings.Contains(got, "web") {
					t.Errorf("keeps its state %t: %q, then %q by hand, then %q, read the %s time: %s is\n%swant %q", keeps, c.last, c.hand, c.now, time, c.ask, got, want)
				}
			}
		}
	}
}

// On a classic node the file overrides the command line at a reload, until its line is deleted.
func TestADeletedLineBringsBackTheCommandLine(t *testing.T) {
	const server = "server 0 address 10.0.0.2 port 80"
	d := started(t, server, "127.0.0.1:0", "10.0.0.1:80")
	for _, step := range []struct{ file, want string }{{server, "0 addr 10.0.0.2 "}, {"", "0 addr 10.0.0.1 "}} {
		writeLines(t, d.local.Load().File, step.file)
		if _, err := d.Reload(t.Context(), "test", false); err != nil {
			t.Fatal(err)
		}
		if got := ask(d, "servers"); !strings.HasPrefix(got, step.want) {
			t.Errorf("after %q: %q, want %q", step.file, got, step.want)
		}
	}
}
