//go:build linux

package process

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// upgradable is a pen whose program can be exchanged.
type upgradable struct {
	*daemon
	program string
}

// upgradableAt runs a copy of pen with a file of settings.
func upgradableAt(t *testing.T, d *daemon, file string, args ...string) *upgradable {
	t.Helper()
	u := &upgradable{daemon: d, program: filepath.Join(d.dir, "pen")}
	d.control = filepath.Join(d.dir, "ctl")
	u.install(rig.Pen(t))
	t.Cleanup(u.endAll)
	args = append(rig.AsRoot("-f", "-F", file, "-C", d.control, "--data-dir", filepath.Join(d.dir, "state")), args...)
	d.Process = rig.Start(t, d.dir, u.program, args...)
	d.answers()
	return u
}

// install puts a program in the place of the one that runs, as a package does.
func (d *upgradable) install(from string) {
	d.t.Helper()
	b, err := os.ReadFile(from)
	if err != nil {
		d.t.Fatal(err)
	}
	d.installText(string(b))
}

func (d *upgradable) installText(text string) {
	d.t.Helper()
	if err := rig.WriteProgram(d.program+".new", []byte(text)); err != nil {
		d.t.Fatal(err)
	}
	if err := os.Rename(d.program+".new", d.program); err != nil {
		d.t.Fatal(err)
	}
}

func (d *upgradable) pid() int {
	d.t.Helper()
	n, err := strconv.Atoi(strings.TrimSpace(d.ask("pid")))
	if err != nil {
		d.t.Fatal(err)
	}
	return n
}

// processes are those of the program, also of files that it had before.
func (d *upgradable) processes() (pids []int) {
	links, _ := filepath.Glob("/proc/[0-9]*/exe")
	for _, link := range links {
		if exe, err := os.Readlink(link); err == nil && strings.TrimSuffix(exe, " (deleted)") == d.program {
			pid, _ := strconv.Atoi(strings.Split(link, "/")[2])
			pids = append(pids, pid)
		}
	}
	return pids
}

func (d *upgradable) endAll() {
	for _, pid := range d.processes() {
		killAndWait(d.t, pid)
	}
}

// upgrade exchanges the process and returns the new one's number.
func (d *upgradable) upgrade() int {
	d.t.Helper()
	before := d.pid()
	reply := d.ask("upgrade")
	after := d.pid()
	contains(d.t, "upgrade", reply, fmt.Sprintf("process %d serves", after), fmt.Sprintf("process %d ends", before))
	if before == after {
		d.t.Errorf("process %d still answers", before)
	}
	return after
}

// penctl asks as an operator does, who waits for as long as an upgrade may take.
func (d *upgradable) penctl(args ...string) string {
	d.t.Helper()
	out, _ := exec.Command(rig.Penctl(d.t), append([]string{d.control}, args...)...).CombinedOutput()
	return string(out)
}

func (d *upgradable) counter(name string) int {
	d.t.Helper()
	for l := range strings.Lines(d.ask("counters")) {
		if value, ok := strings.CutPrefix(l, name+" "); ok {
			n, _ := strconv.Atoi(strings.TrimSpace(value))
			return n
		}
	}
	d.t.Fatalf("no counter %s", name)
	return 0
}

// Nobody is refused and nobody is cut off while one process takes the place of another, again and
// again: a download, an upload, a connection that is kept, clients who come all the time, and
// questions by UDP.
func TestUpgradeUnderTraffic(t *testing.T) {
	t.Parallel()
	d := place(t)
	dns, names := d.block.Addr(1, 5300), echoPeer(t, d.block.Addr(21, 5301))
	file := rig.WriteFile(t, d.dir, "pen.conf", strings.Join(d.expand([]string{
		"listen {listen}", "server 0 address " + hostOf(d.backendAddr(0)) + " port " + portOf(d.backendAddr(0)),
		"server 1 address " + hostOf(d.backendAddr(1)) + " port " + portOf(d.backendAddr(1)),
		"service dns", "protocol udp", "listen " + dns, "server 0 address " + hostOf(names) + " port " + portOf(names), "",
	}), "\n"))
	d.backend(0)
	d.backend(1)
	u := upgradableAt(t, d, file)

	kept, at := d.hold(2), d.fetch(3)
	const size = 64 << 20
	download := dialListen(t, d)
	if _, err := fmt.Fprintf(download, "send %d\n", size); err != nil {
		t.Fatal(err)
	}
	if _, err := io.CopyN(io.Discard, download, size/4); err != nil {
		t.Fatal(err)
	}

	var stop atomic.Bool
	var load sync.WaitGroup
	var answered, asked atomic.Int64
	for n := range 4 {
		load.Go(func() {
			for !stop.Load() {
				if _, err := rig.Fetch(client(10+n), d.block.Listen()); err != nil {
					t.Errorf("a new client: %v", err)
					return
				}
				answered.Add(1)
			}
		})
	}
	load.Go(func() { keepAsking(t, dns, &stop, &asked) })
	load.Go(func() {
		for !stop.Load() {
			if reply, err := rig.Ask(d.control, "pid"); err != nil || reply == "" {
				t.Errorf("the control port: %q, %v", reply, err)
				return
			}
		}
	})

	accepted := 0
	for round := range 3 {
		before, questions := answered.Load(), asked.Load()
		u.upgrade()
		if got := u.counter("accepted"); got < accepted {
			t.Errorf("round %d: accepted fell from %d to %d", round, accepted, got)
		} else {
			accepted = got
		}
		poll.Until(t, rig.Patience, func() bool { return answered.Load() > before+20 && asked.Load() > questions+20 }, func() string {
			return fmt.Sprintf("round %d: nobody is answered any more: %d clients, %d questions", round, answered.Load()-before, asked.Load()-questions)
		})
		if reply, err := kept.Say("still"); err != nil || !strings.Contains(reply, "still") {
			t.Errorf("round %d: a connection that was kept: %q, %v", round, reply, err)
		}
	}
	stop.Store(true)
	load.Wait()
	if n, err := io.CopyN(io.Discard, download, size-size/4); err != nil {
		t.Errorf("the download ended after %d more bytes: %v", n, err)
	}
	if got := d.fetch(3); got != at {
		t.Errorf("a client had server %s and has %s", at, got)
	}
	if total := int64(u.counter("accepted")); total < answered.Load() {
		t.Errorf("accepted is %d after %d clients", total, answered.Load())
	}
	// The first process ends with its last connections, and those between with it.
	poll.Expect(t, rig.Patience, func() bool { return u.counter("process_before_connections") == 2 }, func() string {
		return fmt.Sprintf("the first process has %d connections, want 2", u.counter("process_before_connections"))
	})
	download.Close()
	kept.Close()
	d.ends(0)
	poll.Expect(t, rig.Patience, func() bool { return len(u.processes()) == 1 }, func() string {
		return fmt.Sprintf("processes %v are left, want one", u.processes())
	})
}

func hostOf(addr string) string { h, _, _ := net.SplitHostPort(addr); return h }
func portOf(addr string) string { _, p, _ := net.SplitHostPort(addr); return p }

func dialListen(t *testing.T, d *daemon) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", d.block.Listen())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// echoPeer answers each datagram with where it came from, and with itself.
func echoPeer(t *testing.T, addr string) string {
	t.Helper()
	c, err := net.ListenPacket("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	go func() {
		b := make([]byte, 1500)
		for {
			n, from, err := c.ReadFrom(b)
			if err != nil {
				return
			}
			_, _ = c.WriteTo(fmt.Appendf(nil, "%s %s", from, b[:n]), from)
		}
	}()
	return c.LocalAddr().String()
}

// keepAsking asks one question after the other over one socket. Each is answered, and the server
// sees the same client all the time.
func keepAsking(t *testing.T, addr string, stop *atomic.Bool, asked *atomic.Int64) {
	c, err := net.Dial("udp", addr)
	if err != nil {
		t.Error(err)
		return
	}
	defer c.Close()
	b, first := make([]byte, 1500), ""
	for i := 0; !stop.Load(); i++ {
		question := strconv.Itoa(i)
		_ = c.SetDeadline(time.Now().Add(rig.Patience))
		if _, err := c.Write([]byte(question)); err != nil {
			t.Errorf("question %d: %v", i, err)
			return
		}
		n, err := c.Read(b)
		if err != nil {
			t.Errorf("question %d: %v", i, err)
			return
		}
		peer, got, _ := strings.Cut(string(b[:n]), " ")
		if first == "" {
			first = peer
		}
		if got != question || peer != first {
			t.Errorf("question %d: the answer is to %q, from %s and not from %s", i, got, peer, first)
			return
		}
		asked.Add(1)
	}
}

// Between the installation and the upgrade, the pen that runs is no stranger on its port.
func TestCheckBesideAReplacedProgram(t *testing.T) {
	t.Parallel()
	d := place(t)
	file := rig.WriteFile(t, d.dir, "pen.conf", "listen "+d.block.Listen()+"\ndummy\n")
	u := upgradableAt(t, d, file)
	u.install(rig.Pen(t))
	if out, err := exec.Command(u.program, "--check", "-F", file).CombinedOutput(); err != nil || strings.Contains(string(out), "has port") {
		t.Errorf("got %q, %v, want no remark on the port", out, err)
	}
}

// Whatever is wrong with the new program or its file, the old process goes on and says why.
func TestUpgradeThatFails(t *testing.T) {
	t.Parallel()
	d := place(t)
	file := rig.WriteFile(t, d.dir, "pen.conf", strings.Join(d.expand([]string{"listen {listen}", "server 0 address " + hostOf(d.backendAddr(0)) + " port " + portOf(d.backendAddr(0)), ""}), "\n"))
	good, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	d.backend(0)
	u := upgradableAt(t, d, file, "-p", filepath.Join(d.dir, "pid"))
	pid := u.pid()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, c := range []struct{ name, program, settings, want string }{
		{"it ends at once", "#!/bin/sh\nexit 3\n", "", "exit status 3"},
		{"it is no program", "nothing", "", "exec format error"},
		{"it hangs", "#!/bin/sh\nexec sleep 60\n", "", "not ready in time"},
		{"it ends with a message", "#!/bin/sh\necho no such option >&2; exit 2\n", "", "no such option"},
		{"its file is wrong", "", "nonsense here\n", "nonsense"},
		{"a port of its file is taken", "", "service b\nlisten " + taken.Addr().String() + "\ndummy\nservice default\n", "already in use"},
		{"a file of users is missing", "", "http\nauth basic /no/users\n", "/no/users"},
	} {
		u.install(rig.Pen(t))
		if c.program != "" {
			u.installText(c.program)
		}
		if err := os.WriteFile(file, []byte(c.settings+string(good)), 0o644); err != nil {
			t.Fatal(err)
		}
		contains(t, c.name, u.penctl("upgrade"), c.want, fmt.Sprintf("process %d goes on", pid))
		if got := d.fetch(2); got != "a" {
			t.Errorf("%s: a client is answered by %q", c.name, got)
		}
		if text, _ := os.ReadFile(filepath.Join(d.dir, "pid")); string(text) != strconv.Itoa(pid) {
			t.Errorf("%s: the pid file says %s, not %d", c.name, text, pid)
		}
		if got := d.ask("timeout 7"); got != "7\n" {
			t.Errorf("%s: a setting can not be changed: %s", c.name, got)
		}
	}
	u.install(rig.Pen(t))
	if err := os.WriteFile(file, good, 0o644); err != nil {
		t.Fatal(err)
	}
	after := u.upgrade()
	d.ends(0)
	if got := d.ask("timeout"); got != "7\n" {
		t.Errorf("after an upgrade the timeout is %s, not what was set by hand", got)
	}
	if text, _ := os.ReadFile(filepath.Join(d.dir, "pid")); string(text) != strconv.Itoa(after) {
		t.Errorf("the pid file says %s, not %d", text, after)
	}
	syscall.Kill(after, syscall.SIGTERM)
	poll.Expect(t, rig.Patience, func() bool { return gone(after) }, "the new process does not end")
}

// A process in a jail can not start another one, and says what to type. The new one is started from
// outside and gets the sockets on the control port.
func TestTakeoverOfAJail(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	d := place(t)
	d.backend(0)
	jail := filepath.Join(d.dir, "jail")
	if err := errors.Join(os.Mkdir(jail, 0o777), os.Chmod(jail, 0o777), os.Chmod(d.dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	d.control = filepath.Join(d.dir, "ctl")
	args := d.expand([]string{"-f", "-C", "{control}", "-u", "nobody", "-j", jail, "-p", "/pid", "-o", "timeout 7", "{listen}", "{a}"})
	d.Process = rig.Start(t, d.dir, rig.Pen(t), args...)
	d.answers()
	first, kept := d.Process, d.hold(2)
	contains(t, "upgrade", d.ask("upgrade"), "in the jail "+jail, "start it as root: ", " -o 'timeout 7' ", " --takeover "+d.control)

	second := rig.Start(t, d.dir, rig.Pen(t), append([]string{"--takeover", d.control}, args...)...)
	poll.Until(t, rig.Patience, func() bool {
		reply, err := rig.Ask(d.control, "pid")
		return err == nil && reply == fmt.Sprintln(second.Pid())
	}, func() string { return fmt.Sprintf("the new process does not answer: %s", second.Stderr()) })
	if got := d.fetch(3); got != "a" {
		t.Errorf("a new client is answered by %q", got)
	}
	if reply, err := kept.Say("still"); err != nil || !strings.Contains(reply, "still") {
		t.Errorf("a connection that was kept: %q, %v", reply, err)
	}
	kept.Close()
	if status, ended := first.Wait(rig.Patience); !ended || status != 0 {
		t.Errorf("the first process: ended %t, status %d\n%s", ended, status, first.Stderr())
	}
	if text, err := os.ReadFile(filepath.Join(jail, "pid")); string(text) != strconv.Itoa(second.Pid()) {
		t.Errorf("the pid file says %q, %v", text, err)
	}
	d.Process = second
	d.Signal(syscall.SIGTERM)
	d.ends(0)
}

// A service manager is told by the old process which one is the service now, and by that one that
// it is ready.
func TestUpgradeNotifiesTheServiceManager(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	socket := filepath.Join(d.dir, "notify")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { manager.Close() })
	u := &upgradable{daemon: d, program: filepath.Join(d.dir, "pen")}
	d.control = filepath.Join(d.dir, "ctl")
	u.install(rig.Pen(t))
	t.Cleanup(u.endAll)
	cmd := exec.Command(u.program, append(rig.AsRoot("-f", "-C", d.control), d.expand([]string{"{listen}", "{a}"})...)...)
	cmd.Env = append(rig.Env(), "NOTIFY_SOCKET="+socket)
	d.Process = rig.StartCmd(t, d.dir, cmd)
	d.answers()
	hears := func(want string) {
		t.Helper()
		b := make([]byte, 4096)
		_ = manager.SetReadDeadline(time.Now().Add(rig.Patience))
		if n, err := manager.Read(b); err != nil || string(b[:n]) != want {
			t.Errorf("the manager hears %q, %v; want %q", b[:n], err, want)
		}
	}
	hears("READY=1\nSTATUS=serving")
	pid := u.upgrade()
	hears(fmt.Sprintf("MAINPID=%d", pid))
	hears("READY=1\nSTATUS=serving")
	d.ends(0)
	syscall.Kill(pid, syscall.SIGTERM)
	hears("STOPPING=1\nSTATUS=stopping")
}

// Who waits for a server waits for the connections of the old process, too, as long as that lives.
func TestWaitAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	d := place(t)
	file := rig.WriteFile(t, d.dir, "pen.conf", strings.Join(d.expand([]string{
		"listen {listen}", "server 0 address " + hostOf(d.backendAddr(0)) + " port " + portOf(d.backendAddr(0)), "",
	}), "\n"))
	d.backend(0)
	u := upgradableAt(t, d, file)
	d.hold(2)
	old := u.pid()
	u.upgrade()
	contains(t, "server 0", d.ask("server 0"), " conn 1 ")
	syscall.Kill(old, syscall.SIGKILL)
	contains(t, "wait", u.penctl("server", "0", "wait", "60"), "0 connections left")
}
