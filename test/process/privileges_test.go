//go:build linux

package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

func nobody(t testing.TB) (uid, gid int) {
	t.Helper()
	u, err := user.Lookup("nobody")
	rig.Need(t, err == nil, "the user nobody")
	uid, _ = strconv.Atoi(u.Uid)
	gid, _ = strconv.Atoi(u.Gid)
	return uid, gid
}

func TestRunsAsAnotherUser(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	uid, gid := nobody(t)
	d := place(t)
	d.backend(0)
	if err := os.Chmod(d.dir, 0o777); err != nil {
		t.Fatal(err)
	}
	d.control = filepath.Join(d.dir, "control")
	d.Process = rig.Start(t, d.dir, rig.Pen(t), d.expand([]string{
		"-f", "-u", "nobody", "-C", "{control}", "-p", "{dir}/pid", "{listen}", "{a}",
	})...)
	d.answers()
	u, g := strconv.Itoa(uid), strconv.Itoa(gid)
	if got := procStatus(t, d.Pid(), "Uid"); !slices.Equal(got, []string{u, u, u, u}) {
		t.Errorf("user ids %v, want %s", got, u)
	}
	if got := procStatus(t, d.Pid(), "Gid"); !slices.Equal(got, []string{g, g, g, g}) {
		t.Errorf("group ids %v, want %s", got, g)
	}
	if got := procStatus(t, d.Pid(), "Groups"); slices.ContainsFunc(got, func(x string) bool { return x != g }) {
		t.Errorf("further groups %v", got)
	}
	// Every thread has changed, not only the first, and no capability is left.
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", d.Pid()))
	if err != nil || len(threads) == 0 {
		t.Fatalf("threads: %v, %v", threads, err)
	}
	for _, thread := range threads {
		text, err := os.ReadFile(thread)
		if err != nil {
			continue // it has ended
		}
		for l := range strings.Lines(string(text)) {
			key, value, _ := strings.Cut(l, ":")
			value = strings.TrimSpace(value)
			switch key {
			case "Uid":
				if want := strings.Join([]string{u, u, u, u}, "\t"); value != want {
					t.Errorf("%s: user ids %q", thread, value)
				}
			case "CapInh", "CapPrm", "CapEff", "CapAmb":
				if strings.Trim(value, "0") != "" {
					t.Errorf("%s: %s is %s", thread, key, value)
				}
			}
		}
	}
	if got := d.fetch(2); got != "a" {
		t.Errorf("answer %q", got)
	}
	var st syscall.Stat_t
	for _, name := range []string{"control", "pid"} {
		if err := syscall.Stat(filepath.Join(d.dir, name), &st); err != nil || int(st.Uid) != uid {
			t.Errorf("%s belongs to %d, %v; want %d", name, st.Uid, err, uid)
		}
	}
}

func TestJail(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	d := place(t)
	d.backend(0)
	jail := filepath.Join(d.dir, "jail")
	if err := os.Mkdir(jail, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(jail, 0o777); err != nil {
		t.Fatal(err)
	}
	d.Process = rig.Start(t, d.dir, rig.Pen(t), d.expand([]string{
		"-f", "-u", "nobody", "-j", "{dir}/jail", "-C", "{control}", "-p", "/pid", "-w", "/page", "{listen}", "{a}",
	})...)
	d.answers()
	if root, err := os.Readlink(fmt.Sprintf("/proc/%d/root", d.Pid())); err != nil || root != jail {
		t.Errorf("root directory %q, %v; want %s", root, err, jail)
	}
	if cwd, err := os.Readlink(fmt.Sprintf("/proc/%d/cwd", d.Pid())); err != nil || cwd != jail {
		t.Errorf("working directory %q, %v; want %s", cwd, err, jail)
	}
	contains(t, "status", d.ask("status"), "Pen status page")
	for _, name := range []string{"pid", "page"} {
		if _, err := os.Stat(filepath.Join(jail, name)); err != nil {
			t.Error(err)
		}
	}
	if got := d.fetch(2); got != "a" {
		t.Errorf("answer %q", got)
	}
	d.Signal(syscall.SIGTERM)
	d.ends(0)
}

func TestRootNeedsAUserForTheControlPort(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	d := place(t)
	d.backend(0)
	d.Process = rig.Start(t, d.dir, rig.Pen(t), d.expand([]string{"-f", "-C", "{control}", "{listen}", "{a}"})...)
	poll.Until(t, rig.Patience, func() bool { return d.fetch(2) == "a" }, func() string {
		return fmt.Sprintf("no service: %s", d.Stderr())
	})
	if reply, err := rig.Ask(d.control, "pid"); err == nil {
		t.Errorf("the control port answers %q", reply)
	}
	d.logs("control port", "-u")
}

// A listener may move to an address that overlaps with the old one: both must
// belong to the same user.
func TestListenMovesUnderAnotherUser(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	d := place(t)
	d.backend(0)
	d.start("-u", "nobody", "{listen}", "{a}")
	port := strconv.Itoa(rig.NewPort(t))
	for _, to := range []string{"127.0.0.1:" + port, "0.0.0.0:" + port, "127.0.0.1:" + port, d.block.Listen()} {
		if got := d.ask("listen " + to); got != to+"\n" {
			t.Errorf("listen %s: %q", to, got)
		}
	}
	if got := d.fetch(2); got != "a" {
		t.Errorf("got %q", got)
	}
}

// TestCheckWarnsOfLowPorts runs --check as nobody, in a new network namespace: there ports below
// 1024 are privileged, whatever this machine has set.
func TestCheckWarnsOfLowPorts(t *testing.T) {
	rig.NeedRoot(t)
	dir := place(t).dir
	uid, gid := nobody(t)
	key := filepath.Join(dir, "key")
	if err := errors.Join(os.WriteFile(key, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600), os.Chown(key, uid, gid), os.Chown(dir, uid, gid)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		caps, args string
		want       []string
	}{
		{"-all", "80", []string{"listen"}},
		{"-all", "-U 53", []string{"listen"}},
		{"-all", "-C 888 --metrics 999 --web 443 1024", []string{"control", "metrics", "web"}},
		{"-all", "--cluster c --cluster-key key --data-dir data --peers 127.0.0.1:700,127.0.0.2:700 --self 127.0.0.1:700 1024", []string{"peers"}},
		{"-all", "-C 8888 1024", nil},
		{"+net_bind_service", "-C 888 80", nil},
	} {
		script := fmt.Sprintf(`ip link set lo up && exec setpriv --reuid %d --regid %d --clear-groups --inh-caps %s --ambient-caps %[3]s "$0" --check %s 127.0.0.1:9001`, uid, gid, c.caps, c.args)
		cmd := exec.Command("unshare", "--net", "sh", "-c", script, rig.Pen(t))
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		var got []string
		for _, m := range regexp.MustCompile(`warning: (\w+): a port below 1024 needs the capability CAP_NET_BIND_SERVICE`).FindAllSubmatch(out, -1) {
			got = append(got, string(m[1]))
		}
		if slices.Sort(got); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s with capabilities %s: got warnings for %q and %v, want %q and status 0:\n%s", c.args, c.caps, got, err, c.want, out)
		}
	}
}
