//go:build linux

package deploy

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"pen/internal/admin/control"
	"pen/internal/host/program"
	"pen/test/lib/poll"
	"pen/test/lib/tier"
)

// TestDialogue answers `pen --init` on a terminal, accepts stored_config, and types the commands that
// it prints. The machines have no systemd.
func TestDialogue(t *testing.T) {
	tier.NeedProgram(t, "script")
	tier.NeedProgram(t, "setpriv")
	const (
		alone     = `\n\n10.0.1.1\n\n`
		together  = `10.0.0.12 10.0.0.13\n10.0.0.10\n\n10.0.1.1\n\n`
		elsewhere = "/run/home/pen"
	)
	for _, c := range []struct {
		name       string
		nodes      int
		asRoot     bool
		dir        string // for -F; empty: none
		other      string // a file of another pen on the machine
		answers    string
		servedFrom string
	}{
		{"root, standalone", 1, true, "", "", alone, "10.0.0.11:80"},
		{"root, cluster", 3, true, "", "", together, address},
		{"root, in a closed directory", 3, true, "/run/closed", "", together, address},
		{"root, beside a state", 1, true, elsewhere, "/var/lib/pen/state", alone, "10.0.0.11:80"},
		{"root, after a trial", 1, true, "", "/var/lib/pen/trial", alone, "10.0.0.11:80"},
		{"root, beside a file", 3, true, elsewhere, "/etc/pen/pen.conf", together, address},
		{"user, standalone", 1, false, elsewhere, "", `\n8080\n10.0.1.1:80\n\n`, "10.0.0.11:8080"},
		{"user, cluster", 3, false, elsewhere, "", `10.0.0.12 10.0.0.13\nnone\n8080\n10.0.1.1:80\n\n`, "10.0.0.12:8080"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSite(t, c.nodes, "one.conf", readUnit(t, "pen.service"))
			command, socket := "pen --init", "/run/pen/ctl"
			if c.dir != "" {
				command += " -F " + c.dir + "/pen.conf"
			}
			switch {
			case !c.asRoot:
				socket = c.dir + "/ctl"
			case c.dir == elsewhere:
				socket = c.dir + "/pen.conf.ctl"
			}
			if c.nodes > 1 {
				command += " --" + slowTiming
			}
			for _, m := range s.nodes {
				m.installed(4100)
				m.inside("rm -r /run/systemd; install -d -o pen /run/home; install -d -m 700 /run/closed")
				t.Cleanup(func() { m.killDaemon(socket) })
			}
			a := s.nodes[0]
			if c.other != "" {
				a.inside("install -D /dev/null " + c.other)
			}
			out := a.inside(as(c.asRoot, fmt.Sprintf("printf '%s' | script -qec '%s' /dev/null", c.answers, command)))
			lines := regexp.MustCompile(`(?m)^  (.*?)\r?$`).FindAllStringSubmatch(out, -1)
			if len(lines) != c.nodes+2 {
				t.Fatalf("want a start for each node, apply and a query, got\n%s", out)
			}
			if usual := regexp.MustCompile(`/run/pen|/var/lib/pen`); c.dir == elsewhere && usual.MatchString(out) {
				t.Errorf("the commands would reach the machine's usual pen:\n%s", out)
			}
			if want := c.dir == "" && c.other != ""; strings.Contains(out, "state of an earlier pen") != want {
				t.Errorf("want a warning of the old state: %t, got\n%s", want, out)
			}
			a.inside(as(c.asRoot, lines[0][1]))
			for i, m := range s.nodes[1:] {
				pack, login, _ := strings.Cut(lines[1+i][1], " | ssh ")
				destination, remote, _ := strings.Cut(login, " ")
				if strings.HasPrefix(destination, "root@") != c.asRoot {
					t.Errorf("it logs in as %s", destination)
				}
				a.inside(as(c.asRoot, pack) + " >" + m.at("files.tar"))
				m.inside(as(c.asRoot, "sh -c "+remote) + " <" + m.at("files.tar"))
			}
			for _, line := range lines[c.nodes:] {
				a.until("", func() (string, error) { return a.Run(t.Context(), append(a.door(), as(c.asRoot, line[1]))...) })
			}
			s.answers(c.servedFrom, "web")
			if c.dir == "" { // pen has given up root, and may not read site.conf
				const diff, hint = "script -qec 'penctl diff' /dev/null", "penctl apply /etc/pen/site.conf check"
				before := a.inside(diff)
				after := a.inside("echo timeout 7 >>/etc/pen/site.conf; " + diff)
				if strings.Contains(before, hint) || !strings.Contains(after, hint) {
					t.Errorf("want a hint only after the edit, got %q and then %q", before, after)
				}
			}
		})
	}
}

// as returns a line for root's shell that runs line as root, or as the machine's user.
func as(root bool, line string) string {
	if root {
		return line
	}
	return program.CommandLine("setpriv", "--reuid", "pen", "--regid", "pen", "--clear-groups", "sh", "-c", line)
}

// killDaemon ends the pen that listens on this machine's socket, if there is one.
func (m *machine) killDaemon(socket string) {
	t := m.site.t
	reply, _ := control.Ask(context.Background(), m.at("system"+socket), "pid")
	pid, err := strconv.Atoi(strings.TrimSpace(string(reply)))
	if err != nil {
		return
	}
	must(t, syscall.Kill(pid, syscall.SIGKILL))
	poll.Until(t, patience, func() bool {
		_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
		return err != nil
	}, "pen does not end")
}
