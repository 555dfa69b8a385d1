//go:build linux

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// TestAnsible runs the playbook for three nodes of a lab, then for two of them, which changes
// nothing. Then it changes over to stored_config. It must print what pen warns of.
func TestAnsible(t *testing.T) {
	rig.Long(t, rig.MakesLoad)
	for _, program := range []string{"ansible-playbook", "setpriv"} {
		_, err := exec.LookPath(program)
		rig.Need(t, err == nil, program)
	}
	s := newSite(t, 3, "three.conf", readUnit(t, "pen.service"))
	var hosts strings.Builder
	for i, m := range s.nodes {
		m.installed(4100 + i)
		m.managed()
		fmt.Fprintf(&hosts, "%s ansible_python_interpreter=%s\n", m.Name, m.python())
	}
	inventory := filepath.Join(s.Dir, "inventory")
	must(t, os.Mkdir(inventory, 0o755))
	rig.WriteFile(t, inventory, "1.yml", string(file(t, "ansible/inventory.yml")))
	rig.WriteFile(t, inventory, "2", hosts.String())
	rig.WriteFile(t, inventory, "3.yml", fmt.Sprintf("pen:\n  vars:\n    pen_files: [%q]\n    pen_settings: [service tls, listen 443, http, ssl_certificate www.pem, respond 204]\n",
		rig.WriteFile(t, s.Dir, "www.pem", rig.Certificate(t))))
	try := func(more ...string) ([]byte, error) {
		cmd := exec.CommandContext(t.Context(), "ansible-playbook", "-i", inventory, "-e", "ansible_connection=local pen_become=false", filepath.Join(files, "ansible/site.yml"))
		cmd.Args = append(cmd.Args, more...)
		cmd.Env = append(os.Environ(), "HOME="+s.Dir, "LC_ALL=C.UTF-8", "PATH="+s.bin+":"+os.Getenv("PATH"))
		return cmd.CombinedOutput()
	}
	play := func(more ...string) string {
		t.Helper()
		out, err := try(more...)
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return string(out)
	}
	play()
	s.answers(address, "web")
	if out := play("--limit", "!"+s.nodes[0].Name); strings.Count(out, "changed=0") != len(s.nodes)-1 {
		t.Errorf("the second time something changes:\n%s", out)
	}
	if out := play("--check", "--diff"); strings.Count(out, "changed=0") != len(s.nodes) {
		t.Errorf("a dry run finds a change:\n%s", out)
	}
	const idle = `{"pen_settings": ["discover_keep 9"]}` // it closes port 443
	for range 2 {
		if out, err := try("-e", idle, "--start-at-task", "Write the file"); err == nil || !strings.Contains(string(out), "if you mean it") {
			t.Errorf("got %v, want the refusal to close a port:\n%s", err, out)
		}
	}
	if out := play("-e", idle, "-e", "pen_anyway=true", "--start-at-task", "Write the file"); !strings.Contains(out, "discover_keep has no effect") {
		t.Errorf("want a warning of the line without effect, got:\n%s", out)
	}
	if out := s.nodes[0].inside("penctl config"); strings.Contains(out, "443") {
		t.Errorf("want the refused file in force after pen_anyway, got:\n%s", out)
	}

	const stored = `{"pen_stored_config": true, "pen_listen": 81, "pen_node_settings": ["access_log_format json"]}`
	const misplaced = `{"pen_stored_config": true, "pen_settings": ["web 8080"]}`
	if out, err := try("-e", misplaced, "--start-at-task", "Write the services"); err == nil || strings.Contains(string(out), "Write the file") {
		t.Errorf("got %v, want a failure before any node's file changes:\n%s", err, out)
	}
	play("-e", stored, "-e", "pen_anyway=true", "--start-at-task", "Write the services")
	s.answers("10.0.0.10:81", "web")
	if out := s.nodes[0].inside("penctl revisions files; penctl access_log_format"); !strings.Contains(out, "www.pem") || !strings.Contains(out, "json") {
		t.Errorf("want the certificate in the revision, and the node's setting, got:\n%s", out)
	}
	if out := play("-e", stored, "--start-at-task", "Apply the services"); strings.Contains(out, "changed=1") || strings.Contains(out, "warning: ") {
		t.Errorf("the second apply changes something, or warns:\n%s", out)
	}
	s.nodes[0].inside("VISUAL='echo conn_max 80 >>' penctl edit")
	if out, err := try("-e", stored, "--start-at-task", "Apply the services"); err == nil || !strings.Contains(string(out), "if you mean it") {
		t.Errorf("got %v, want the refusal to undo an edit:\n%s", err, out)
	}
	if out := play("-e", stored, "-e", "pen_anyway=true", "--start-at-task", "Apply the services"); !strings.Contains(out, "warning: this undoes") {
		t.Errorf("want the reason as a warning, got:\n%s", out)
	}
	s.nodes[0].inside("cd /etc/pen && (cat site.conf; echo conn_max 90) >other.conf && penctl replace site.conf=other.conf")
	if out := play("-e", stored, "--start-at-task", "Apply the services"); !strings.Contains(out, "penctl replace site.conf=FILE") {
		t.Errorf("want the warning of apply, got:\n%s", out)
	}
	if out, err := try("--start-at-task", "Apply the services"); err != nil || !strings.Contains(string(out), "Set pen_stored_config") {
		t.Errorf("got %v, want a warning of files that the cluster ignores:\n%s", err, out)
	}
}

// managed gives the machine a service manager that starts what the unit says, as its user.
func (m *machine) managed() {
	t := m.site.t
	t.Helper()
	run := m.at("system/run/pen")
	must(t, os.Mkdir(run, 0o750))
	must(t, os.Chown(run, m.user, m.user))
	caps := "+" + strings.ToLower(strings.Join(m.site.unit.words("AmbientCapabilities"), ",+"))
	caps = strings.ReplaceAll(caps, "cap_", "")
	start := strings.NewReplacer("/usr/local/bin", m.site.bin, "/var/lib/pen", m.at("state")).Replace(m.site.unit.one(t, "ExecStart"))
	pid := m.at("pen.pid")
	text := fmt.Sprintf(`#!/bin/sh
alive() { kill -0 "$(cat %[1]s 2>/dev/null)" 2>/dev/null; }
case $1 in
show) if alive; then state=active; else state=inactive; fi; printf 'Id=pen.service\nLoadState=loaded\nActiveState=%%s\n' $state ;;
is-enabled) [ -e %[1]s.enabled ] ;;
enable) touch %[1]s.enabled ;;
start)
	setsid setpriv --reuid %[2]d --regid %[2]d --clear-groups --inh-caps %[3]s --ambient-caps %[3]s %[4]s >%[1]s.log 2>&1 </dev/null &
	echo $! >%[1]s ;;
esac
`, pid, m.user, caps, start)
	must(t, rig.WriteProgram(m.at("system/bin/systemctl"), []byte(text)))
	t.Cleanup(func() {
		text, _ := os.ReadFile(pid)
		if n, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
			_ = syscall.Kill(n, syscall.SIGTERM)
			// An orphan stays as a zombie where nobody reaps it.
			poll.Holds(patience, func() bool { return syscall.Kill(n, 0) != nil })
		}
		if log, err := os.ReadFile(pid + ".log"); err == nil && t.Failed() {
			t.Logf("%s said:\n%s", m.Name, log)
		}
	})
}

// python is an interpreter on this machine: all that ansible does on a host it does with one.
func (m *machine) python() string {
	file := m.at("python")
	text := fmt.Sprintf("#!/bin/sh\nexec ip netns exec %s %s \"exec /usr/bin/python3 $*\"\n", m.Namespace, strings.Join(m.door(), " "))
	must(m.site.t, rig.WriteProgram(file, []byte(text)))
	return file
}
