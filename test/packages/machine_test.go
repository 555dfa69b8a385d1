//go:build linux

package packages

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// machine is one that machine.sh has started.
type machine struct {
	t     *testing.T
	dir   string // /mnt there
	shell *rig.Process
}

// boot starts a machine that has the packages of dir in /mnt, and the program of the tests as self.
func boot(t *testing.T, dir string) *machine {
	t.Helper()
	for _, program := range []string{"/lib/systemd/systemd", "/usr/bin/dpkg", "/usr/bin/nsenter"} {
		_, err := os.Stat(program)
		rig.Need(t, err == nil, program)
	}
	m := &machine{t: t, dir: t.TempDir()}
	self, err := os.Executable()
	must(t, err)
	for name, file := range map[string]string{"self": self, "packages": dir} {
		out, err := exec.Command("cp", "-r", file, filepath.Join(m.dir, name)).CombinedOutput()
		if err != nil {
			t.Fatalf("%s", out)
		}
	}
	t.Cleanup(m.removeGroups)
	m.shell = rig.StartCmd(t, ".", exec.Command("./machine.sh", m.dir))
	up := poll.Holds(time.Minute, func() bool {
		out, _ := m.try("systemctl is-system-running")
		return m.shell.Exited() || strings.TrimSpace(out) == "running"
	})
	if !up || m.shell.Exited() {
		// Nothing of pen is there yet. CI may lack it too: a container often can not nest control groups.
		t.Skipf("needs systemd in namespaces of its own; test/deploy runs the command lines of the unit without it. %s", m.shell.Stderr())
	}
	return m
}

// removeGroups takes away what systemd has made of control groups.
func (m *machine) removeGroups() {
	top, err := os.ReadFile(filepath.Join(m.dir, "groups"))
	if err != nil {
		return
	}
	poll.Expect(m.t, rig.Patience, func() bool {
		var all []string
		_ = filepath.WalkDir(strings.TrimSpace(string(top)), func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				all = append(all, path)
			}
			return nil
		})
		for _, dir := range slices.Backward(all) {
			_ = os.Remove(dir)
		}
		return all == nil
	}, func() string { return fmt.Sprintf("%s is left", top) })
}

// first is the number of the machine's first process, as seen from here.
func (m *machine) first() string {
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", m.shell.Pid()))
	first, _, _ := strings.Cut(string(children), " ")
	return first
}

// command is a line of a shell on the machine. Nothing is done if it would run elsewhere.
func (m *machine) command(ctx context.Context, line string) *exec.Cmd {
	first := m.first()
	if first == "" {
		return exec.CommandContext(ctx, "false")
	}
	cmd := exec.CommandContext(ctx, "nsenter", "-t", first, "--all", "--root", "--wd", "sh", "-c", "[ -e /mnt/groups ] || exit 99\n"+line)
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C", "DEBIAN_FRONTEND=noninteractive"}
	return cmd
}

func (m *machine) try(line string) (string, error) {
	ctx, cancel := context.WithTimeout(m.t.Context(), 2*time.Minute)
	defer cancel()
	out, err := m.command(ctx, line).CombinedOutput()
	return string(out), err
}

// types wants the line to succeed, and each of these in what is to be seen then; with a ! before
// it, it must not be there.
func (m *machine) types(line string, want ...string) string {
	m.t.Helper()
	out, err := m.try(line)
	if err != nil {
		journal, _ := m.try("journalctl -n 30 --no-pager")
		m.t.Fatalf("%s: %v\n%s\n%s", line, err, out, journal)
	}
	m.wants(line, out, want...)
	return out
}

func (m *machine) wants(line, out string, want ...string) {
	m.t.Helper()
	for _, w := range want {
		text, not := strings.CutPrefix(w, "!")
		if strings.Contains(out, text) == not {
			m.t.Errorf("%s: want %q in\n%s", line, w, out)
		}
	}
}

// starts leaves a command running there until the test ends.
func (m *machine) starts(line string) *rig.Process {
	m.t.Helper()
	return rig.StartCmd(m.t, ".", m.command(context.Background(), "exec "+line))
}
