//go:build linux

package process

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"pen/internal/admin/control"
	"pen/internal/config"
	"pen/test/lib/rig"
)

// tokenOf is the token of a level in withTokens; None has none.
func tokenOf(l control.Level) string {
	if l == control.None {
		return ""
	}
	return "0123456789abcdef0123-" + l.String()
}

// withTokens starts a pen with a token for each level, and more lines in its file.
func (d *daemon) withTokens(more string) *daemon {
	d.t.Helper()
	text := "screen read " + tokenOf(control.Read) + "\noncall operate " + tokenOf(control.Operate) + "\nadmin all " + tokenOf(control.All)
	if err := os.WriteFile(d.dir+"/tokens", []byte(text), 0o600); err != nil {
		d.t.Fatal(err)
	}
	d.start("--control-tokens", "{dir}/tokens", "-F", rig.WriteFile(d.t, d.dir, "conf", more), "{listen}", "{a}", "{b}")
	return d
}

func (d *daemon) askAs(l control.Level, command string) string {
	d.t.Helper()
	reply, err := control.Client{Addr: d.control, Token: tokenOf(l)}.Ask(d.t.Context(), command)
	if err != nil {
		d.t.Fatalf("%q as %v: %v", command, l, err)
	}
	return string(reply)
}

func (d *daemon) penctlWith(token string, words ...string) string {
	cmd := exec.Command(rig.Penctl(d.t), append([]string{d.control}, words...)...)
	cmd.Env = append(rig.Env(), "PENCTL_TOKEN="+token)
	out, _ := cmd.CombinedOutput() // it says what went wrong
	return string(out)
}

func TestEachCommandNeedsItsLevel(t *testing.T) {
	t.Parallel()
	d := place(t).withTokens("control_anonymous none\n")
	for need, commands := range map[control.Level][]string{
		control.Read: {"servers", "server 0", "timeout", "acl 1", "acl 1 hits", "connections", "config", "cluster", "cluster log", "log", "service default mode"},
		control.Operate: {
			"server 0 state drain", "server 0 blacklist 5", "server 0 disable close", "close 0", "connections close server 0",
			"cluster transfer", "cluster force server 0 enable", "reopen",
		},
		control.All: {
			"timeout 3", "roundrobin", "hash", "no log", "no acl 1", "acl 1 deny 127.0.0.9", "debug 0", "server 0 state drain port 81", "server 5 blacklist 1",
			"no server 1", "service other", "write " + d.dir + "/out", "include " + d.dir + "/none", "reload", "exit", "cluster remove x", "cluster force timeout 3",
		},
	} {
		for _, command := range commands {
			contains(t, command, d.askAs(need-1, command), "error: this needs a token of level "+need.String())
			if got := d.askAs(need, command); strings.Contains(got, "needs a token") {
				t.Errorf("%q as %v: %s", command, need, got)
			}
		}
	}
	contains(t, "events", d.penctlWith(tokenOf(control.Read), "events"), "oncall", "admin")
	contains(t, "a mistyped token", d.penctlWith("x", "servers"), "unknown token")
	contains(t, "counters", d.askAs(control.Read, "counters"), "control_bad_tokens 1\n", "control_forbidden 37\n") // with the pid that the start asks for
	if got := d.penctlWith("", "top"); got != d.ask("facts") {
		t.Errorf("top without a token says %q", got)
	}
	contains(t, "a report without a token", d.penctlWith("", "bugreport", d.dir+"/report"), "needs a token")
}

// Every word of the language is tried, so a new one is, too.
func TestReadChangesNothing(t *testing.T) {
	t.Parallel()
	d := place(t).withTokens("control_anonymous read\nroundrobin\nidlers 1\nsource 127.0.0.1\nqueue 5\nacl 1 deny 127.0.0.9\nweb_stats page\n")
	before := d.ask("config")
	for _, k := range config.Keywords() {
		for _, form := range []string{k.Name, k.Name + " 1", k.Name + " 1 hits", "no " + k.Name, "no " + k.Name + " 1", "no " + k.Name + " 1 hits"} {
			d.ask(form)
			if now := d.ask("config"); now != before {
				t.Fatalf("%q has made\n%s\nof\n%s", form, now, before)
			}
		}
	}
}

func TestReloadChangesWhoMayDoWhat(t *testing.T) {
	t.Parallel()
	d := place(t).withTokens("")
	contains(t, "beside tokens", d.ask("timeout 6"), "needs a token")
	contains(t, "the default beside tokens", d.ask("control_anonymous"), "read\n")
	rig.WriteFile(t, d.dir, "conf", "control_anonymous all\n")
	d.askAs(control.All, "reload")
	contains(t, "by a line", d.ask("timeout 7"), "7\n")
	rig.WriteFile(t, d.dir, "conf", "control_anonymous read\n")
	rig.WriteFile(t, d.dir, "tokens", "admin all")
	contains(t, "reload", d.ask("reload"), "the previous tokens stay in use")
	contains(t, "without a token", d.ask("timeout 8"), "needs a token")
	d.askAs(control.All, "write")
	rig.WriteFile(t, d.dir, "tokens", "")
	d.askAs(control.All, "reload")
	contains(t, "a removed token", d.askAs(control.All, "pid"), "unknown token")
	contains(t, "after write", d.ask("control_anonymous"), "read\n")
}

func TestUnixSocketNeedsNoToken(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.control = d.dir + "/control"
	d.withTokens("control_anonymous none\n")
	contains(t, "without a token", d.ask("timeout 7"), "7\n")
	contains(t, "with one", d.askAs(control.Read, "timeout 8"), "that of screen has read")
}
