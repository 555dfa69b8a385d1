//go:build linux

package process

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// holds waits until a file has a text.
func holds(t testing.TB, file, text string) string {
	t.Helper()
	var got string
	poll.Until(t, rig.Patience, func() bool {
		b, _ := os.ReadFile(file)
		got = string(b)
		return strings.Contains(got, text)
	}, func() string { return fmt.Sprintf("%s has no %q:\n%s", file, text, got) })
	return got
}

// hasOpen reports whether a process has a file open.
func hasOpen(pid int, file string) bool {
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	return slices.ContainsFunc(links, func(link string) bool {
		target, _ := os.Readlink(link)
		return target == file
	})
}

// says has client n send a line.
func (d *daemon) says(n int, line string) {
	d.t.Helper()
	c := d.hold(n)
	defer c.Close()
	if _, err := c.Say(line); err != nil {
		d.t.Fatal(err)
	}
}

// A log is opened by the user that the process becomes, in his jail, written as its
// lines come, and opened again by HUP.
func TestRequestLog(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	uid, gid := nobody(t)
	d := place(t)
	d.backend(0)
	jail := filepath.Join(d.dir, "jail")
	if err := os.Mkdir(jail, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(jail, uid, gid); err != nil {
		t.Fatal(err)
	}
	d.start("-u", "nobody", "-j", jail, "-l", "/requests", "--access-log", "/visits", "-C", "{control}", "{listen}", "{a}")
	d.says(2, "GET /one")
	holds(t, filepath.Join(jail, "requests"), " GET /one\n")
	info, err := os.Stat(filepath.Join(jail, "requests"))
	if err != nil || info.Mode().Perm() != 0o640 || info.Sys().(*syscall.Stat_t).Uid != uint32(uid) {
		t.Errorf("%v, %v", info, err)
	}
	for _, name := range []string{"requests", "visits"} {
		holds(t, filepath.Join(jail, name), "127.0.0.2")
		if err := os.Rename(filepath.Join(jail, name), filepath.Join(jail, name+".1")); err != nil {
			t.Fatal(err)
		}
	}
	if !hasOpen(d.Pid(), filepath.Join(jail, "visits.1")) {
		t.Fatal("the rotated log is not open before the signal")
	}
	d.Signal(syscall.SIGHUP)
	// A new file is there before lines go to it. The old one is closed after that.
	poll.Until(t, rig.Patience, func() bool { return !hasOpen(d.Pid(), filepath.Join(jail, "visits.1")) }, "the rotated log stays open")
	d.says(3, "GET /two")
	if got := holds(t, filepath.Join(jail, "requests"), "GET /two"); strings.Contains(got, "/one") {
		t.Errorf("got %q", got)
	}
	line := holds(t, filepath.Join(jail, "visits"), "client=127.0.0.3:")
	if !regexp.MustCompile(`^time=\S+Z service=default protocol=tcp client=127\.0\.0\.3:\d+ server=0 backend=` + regexp.QuoteMeta(d.backendAddr(0)) +
		` end=client_closed choice=new failovers=0 connect=\d\.\d{6} first=\d\.\d{6} total=\d\.\d{6} received=\d+ sent=\d+\n`).MatchString(line) {
		t.Errorf("got %q", line)
	}
	holds(t, filepath.Join(jail, "visits.1"), "client=127.0.0.2:")
}

// Who rotates logs does not bring into force what somebody is writing.
func TestReopenReadsNoSettings(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	conf := rig.WriteFile(t, d.dir, "conf", "blacklist 17\naccess_log "+d.dir+"/visits\n")
	d.start("-F", conf, "-l", "{dir}/requests", "{listen}", "{a}")
	d.says(2, "GET /one")
	for _, name := range []string{"requests", "visits"} {
		holds(t, filepath.Join(d.dir, name), "127.0.0.2")
		if err := os.Rename(filepath.Join(d.dir, name), filepath.Join(d.dir, name+".1")); err != nil {
			t.Fatal(err)
		}
	}
	rig.WriteFile(t, d.dir, "conf", "blacklist 18\n")
	if got := d.ask("reopen"); got != "" {
		t.Errorf("reopen answers %q", got)
	}
	d.says(3, "GET /two")
	if got := holds(t, filepath.Join(d.dir, "requests"), "GET /two"); strings.Contains(got, "/one") {
		t.Errorf("got %q", got)
	}
	holds(t, filepath.Join(d.dir, "visits"), "client=127.0.0.3:")
	if got := d.ask("blacklist"); got != "17\n" {
		t.Errorf("blacklist %q, want 17: the file was read", got)
	}
	if err := os.Remove(filepath.Join(d.dir, "requests")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(d.dir, "requests"), 0o755); err != nil {
		t.Fatal(err)
	}
	contains(t, "reopen", d.ask("reopen"), "error: log: open "+d.dir+"/requests: ", "the previous log stays in use")
}

func TestLogsThatCanNotBeOpened(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	contains(t, "start", d.fails(1, "--access-log", "stderr", "{listen}", "{a}"), "access_log stderr", "background")
	contains(t, "start", d.fails(1, "-f", "-l", "{dir}/x", "--access-log", "{dir}/x", "{listen}", "{a}"), "cannot share")
	d.start("-f", "-C", "{control}", "-l", "{dir}/log", "{listen}", "{a}")
	contains(t, "reply", d.ask("log "+d.dir+"/not/there"), "error: log: open", "no such file")
	contains(t, "reply", d.ask("access_log "+d.dir), "error: access_log: open", "directory")
	more := rig.WriteFile(t, d.dir, "more", "blacklist 1\naccess_log "+d.dir+"/not/there\n")
	contains(t, "include", d.ask("include "+more), "error: "+more+":2:1: access_log: open", "no such file")
	contains(t, "log", d.ask("log"), d.dir+"/log")
	d.says(2, "still here")
	holds(t, filepath.Join(d.dir, "log"), "still here\n")
}

// Who reads the file again is another user by then, and his log has to be his.
func TestReloadNamesTheLineOfALogThatIsNotForTheUser(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	nobody(t)
	d := place(t)
	d.backend(0)
	conf := rig.WriteFile(t, d.dir, "conf", "blacklist 1\n")
	d.start("-u", "nobody", "-F", conf, "{listen}", "{a}")
	rig.WriteFile(t, d.dir, "conf", "blacklist 2\nlog "+d.dir+"/fresh\n")
	contains(t, "reload", d.ask("reload"), "error: "+conf+":2:1: log: open "+d.dir+"/fresh: permission denied")
}

// A pipe that nobody reads and a disk that is full disturb nobody, and are seen.
func TestLogsThatStallHoldUpNobody(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	pipe := filepath.Join(d.dir, "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	d.start("-f", "-C", "{control}", "-l", "/dev/full", "--access-log", pipe, "{listen}", "{a}")
	for range 300 {
		d.fetch(2)
	}
	counted := func(name string) string {
		m := regexp.MustCompile(`(?m)^` + name + ` (\d+)$`).FindStringSubmatch(d.ask("counters"))
		if m == nil {
			return ""
		}
		return m[1]
	}
	poll.Expect(t, rig.Patience, func() bool { return counted("request_log_dropped") == "300" }, func() string {
		return fmt.Sprintf("dropped %s", counted("request_log_dropped"))
	})
	if n := strings.Count(d.logs("log can not be written"), "log can not be written"); n != 1 {
		t.Errorf("said %d times", n)
	}
	// Who comes to the pipe in the end gets whole lines.
	r, err := os.OpenFile(pipe, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	r.SetReadDeadline(time.Now().Add(rig.Patience))
	lines := bufio.NewScanner(r)
	for range 300 {
		if !lines.Scan() || !strings.HasPrefix(lines.Text(), "time=") || !strings.Contains(lines.Text(), " sent=") {
			t.Fatalf("got %q, %v", lines.Text(), lines.Err())
		}
	}
}

func TestNetworkLogOfTheFile(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	c, err := net.ListenPacket("udp", d.block.Addr(3, 9514))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	rig.WriteFile(t, d.dir, "conf", "log "+c.LocalAddr().String()+"\naccess_log "+d.dir+"/visits\naccess_log_format json\n")
	d.start("-f", "-F", "{dir}/conf", "-C", "{control}", "{listen}", "{a}")
	d.fetch(2)
	buf := make([]byte, 2048)
	c.SetReadDeadline(time.Now().Add(rig.Patience))
	n, _, err := c.ReadFrom(buf)
	if want := "+ 127.0.0.2 " + d.block.Host(11) + " hi\n"; string(buf[:n]) != want {
		t.Errorf("got %q, %v, want %q", buf[:n], err, want)
	}
	var facts struct{ Client, End string }
	if err := json.Unmarshal([]byte(holds(t, filepath.Join(d.dir, "visits"), "}\n")), &facts); err != nil || facts.End != "client_closed" {
		t.Errorf("%+v, %v", facts, err)
	}
	d.ask("write " + d.dir + "/saved")
	b, _ := os.ReadFile(filepath.Join(d.dir, "saved"))
	contains(t, "saved", string(b), "\nlog "+c.LocalAddr().String()+"\n", "\naccess_log_format json\n")
}

// withBoth tests a tool for logs, ours and the classic one.
func withBoth(t *testing.T, name string, test func(t *testing.T, program string)) {
	t.Run("ours", func(t *testing.T) {
		t.Parallel()
		test(t, filepath.Join(rig.Bin(t), name))
	})
	t.Run("classic", func(t *testing.T) {
		t.Parallel()
		path, err := exec.LookPath(name)
		rig.Need(t, err == nil, name+" (package pen)")
		test(t, path)
	})
}

// Web servers send their lines to penlogd, and it puts in the clients that we tell.
func TestPenlogd(t *testing.T) { withBoth(t, "penlogd", testPenlogd) }

func testPenlogd(t *testing.T, penlogd string) {
	d := place(t)
	d.backend(0)
	// penlogd takes the port on all addresses, so it must not be one that the kernel gives to others.
	// NewPort keeps the UDP port of its own number as a lock.
	port := rig.NewPort(t) - 10_000
	out := filepath.Join(d.dir, "merged")
	collector := rig.Start(t, d.dir, penlogd, "-f", "-d", "-d", "-l", out, fmt.Sprint(port))
	at := fmt.Sprintf("127.0.0.1:%d", port)
	d.start("-f", "-C", "{control}", "-l", at, "{listen}", "{a}")
	web := func(line string) {
		penlog := exec.Command(filepath.Join(rig.Bin(t), "penlog"), "127.0.0.1", fmt.Sprint(port), d.block.Host(11))
		penlog.Stdin = strings.NewReader(line)
		if out, err := penlog.CombinedOutput(); err != nil {
			t.Errorf("penlog: %v, %s", err, out)
		}
	}
	// If penlogd does not say that it is ready, the next wait finds out.
	poll.Holds(2*rig.Patience, func() bool {
		b, _ := os.ReadFile(out)
		said := collector.Stdout() + collector.Stderr()
		return len(b) == 0 && (strings.Contains(said, "main loop") || strings.Contains(said, "ready")) || collector.Exited()
	})
	poll.Until(t, 3*rig.Patience, func() bool { // it takes the newest that fits, and writes its file when it opens it again
		d.says(7, "GET /x HTTP/1.0")
		web(d.block.Host(1) + " - - [01/Mar/2026:10:00:00 +0000] \"GET /x HTTP/1.0\" 200 5\n")
		collector.Signal(syscall.SIGHUP)
		b, _ := os.ReadFile(out)
		return strings.Contains(string(b), "127.0.0.7 - - ")
	}, func() string { return "penlogd merges nothing: " + collector.Stderr() })
	if collector.Exited() {
		t.Fatalf("penlogd: %s", collector.Stderr())
	}
	holds(t, out, "127.0.0.7 - - [01/Mar/2026:10:00:00 +0000] \"GET /x HTTP/1.0\" 200 5\n")
}

// mergelogs puts our clients into a web server's log.
func TestMergelogs(t *testing.T) { withBoth(t, "mergelogs", testMergelogs) }

func testMergelogs(t *testing.T, mergelogs string) {
	d := place(t)
	d.backend(0)
	d.start("-f", "-C", "{control}", "-l", "{dir}/requests", "{listen}", "{a}")
	d.says(7, "GET /x HTTP/1.0")
	holds(t, filepath.Join(d.dir, "requests"), "GET /x")
	web := fmt.Sprintf("%s - - [%s] \"GET /x HTTP/1.0\" 200 5\n", d.block.Host(1), time.Now().UTC().Format("02/Jan/2006:15:04:05 -0700"))
	rig.WriteFile(t, d.dir, "web", web)
	cmd := exec.Command(mergelogs, "-p", "requests", d.block.Host(11)+":web")
	cmd.Dir = d.dir
	got, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(got), "127.0.0.7 - - [") {
		t.Errorf("got %q, %v", got, err)
	}
}
