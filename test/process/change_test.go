//go:build linux

package process

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/rig"
)

// The control port takes something away, and the file is edited to match, by
// hand or with write: the state of the data directory has done it already.
func TestTheSameChangeByHandAndInTheFile(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	server := strings.Replace(d.backendAddr(0), ":", " port ", 1)
	conf := filepath.Join(d.dir, "conf")
	lines := []string{
		"listen " + d.block.Listen(), "server 0 address " + server, "server 1 address " + server + " max 1",
		"service web", "server 0 address " + server,
	}
	rig.WriteFile(t, d.dir, "conf", strings.Join(lines, "\n")+"\n")
	args := []string{"-F", conf, "--data-dir", filepath.Join(d.dir, "data")}
	again := func() {
		t.Helper()
		d.Signal(syscall.SIGTERM)
		d.ends(0)
		d.start(args...)
	}
	d.start(args...)

	d.ask("no server 1")
	d.ask("server 0 max 7")
	d.ask("write")
	again()
	if got := d.ask("servers"); strings.Count(got, "\n") != 1 || !strings.Contains(got, "max 7") {
		t.Errorf("servers after write and a restart:\n%s", got)
	}

	d.ask("no service web")
	rig.WriteFile(t, d.dir, "conf", strings.Join(lines[:2], "\n")+"\n")
	again()
	if got := d.ask("services"); strings.Contains(got, "web") {
		t.Errorf("services after both have removed one:\n%s", got)
	}
	if got := d.ask("servers"); !strings.Contains(got, "max 0") {
		t.Errorf("what the file took back is still there:\n%s", got)
	}
}

// What is deleted from the file goes, by a reload or by a restart, whether there is a
// data directory or not. What was made and changed by hand stays.
func TestDeletedLinesGo(t *testing.T) {
	t.Parallel()
	for name, more := range map[string][]string{"in memory": nil, "on disk": {"--data-dir", "{dir}/data"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := place(t)
			d.backend(0)
			server := " address " + strings.Replace(d.backendAddr(0), ":", " port ", 1)
			short := "listen " + d.block.Listen() + "\nserver 0" + server + "\n"
			long := short + "server 1" + server + " max 9\ntimeout 9\nconn_max 70\nacl 3 permit 10.0.0.0/8\nweb_stats " + d.dir + "/page\n" +
				"service old\nserver 0" + server + "\n"
			conf := rig.WriteFile(t, d.dir, "conf", short)
			args := append([]string{"-F", conf}, more...)
			d.start(args...)
			d.ask("service hand")
			limit := d.ask("conn_max")
			d.ask("server 0 max 5")
			d.ask("tracking 77")
			d.ask("debug 1")
			if got := d.ask("reload"); got != "" {
				t.Errorf("a reload without changes says %q", got)
			}
			rig.WriteFile(t, d.dir, "conf", long)
			contains(t, "reload", d.ask("reload"), "+ server 1 acl 0", "- timeout 3\n+ timeout 9\n", "+ service old\n", "+ acl 3 permit 10.0.0.0 255.0.0.0\n", "+ web_stats ")
			if more != nil {
				d.Signal(syscall.SIGTERM)
				d.ends(0)
				d.start(args...)
			}
			rig.WriteFile(t, d.dir, "conf", short)
			contains(t, "reload", d.ask("reload"), "- server 1 acl 0", "- timeout 9\n+ timeout 3\n", "- service old\n", "- acl 3 permit 10.0.0.0 255.0.0.0\n")
			for ask, want := range map[string]string{"timeout": "3\n", "conn_max": limit, "web_stats": "", "tracking": "77\n"} {
				if got := d.ask(ask); got != want {
					t.Errorf("%s: %q, want %q", ask, got, want)
				}
			}
			if got := d.ask("servers"); strings.Count(got, "\n") != 1 || !strings.Contains(got, "max 5") {
				t.Errorf("servers:\n%s", got)
			}
			if got := d.ask("services"); strings.Contains(got, "old") || !strings.Contains(got, "hand") {
				t.Errorf("services:\n%s", got)
			}
			if more == nil {
				return
			}
			rig.WriteFile(t, d.dir, "conf", long)
			d.ask("reload")
			rig.WriteFile(t, d.dir, "conf", short)
			d.Signal(syscall.SIGTERM)
			d.ends(0)
			d.start(args...)
			if got := d.ask("servers"); strings.Count(got, "\n") != 1 || !strings.Contains(got, "max 5") {
				t.Errorf("servers after a restart:\n%s", got)
			}
		})
	}
}

// With data_dir a reload leaves alone what was changed by hand where the file is as it was, as a
// restart does. A classic node goes by the file.
func TestReloadAfterAChangeByHand(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		args []string
		want string
	}{"in memory": {nil, "17\n"}, "on disk": {[]string{"--data-dir", "{dir}/data"}, "18\n"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := place(t)
			conf := rig.WriteFile(t, d.dir, "conf", "listen "+d.block.Listen()+"\nblacklist 17\ntimeout 4\n")
			d.start(append([]string{"-F", conf}, c.args...)...)
			d.ask("blacklist 18")
			rig.WriteFile(t, d.dir, "conf", "listen "+d.block.Listen()+"\nblacklist 17\ntimeout 5\n")
			contains(t, "reload", d.ask("reload"), "- timeout 4\n+ timeout 5\n")
			if got := d.ask("blacklist"); got != c.want {
				t.Errorf("blacklist %q, want %q", got, c.want)
			}
		})
	}
}

// A node alone goes back to its file, too, with the words that one would type there.
func TestRevertAlone(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	conf := rig.WriteFile(t, d.dir, "conf", "blacklist 17\nserver 1 address localhost port 9\n")
	d.start("-F", conf, "{listen}", "{a}")
	for _, word := range []string{"", "cluster "} {
		if got := d.ask(word + "diff"); got != "no difference\n" {
			t.Errorf("%sdiff at the beginning: %q", word, got)
		}
		d.ask("blacklist 18")
		d.ask("no server 1")
		d.ask("acl 2 deny 10.0.0.0/8")
		undone := "- acl 2 deny 10.0.0.0 255.0.0.0\n- blacklist 18\n+ blacklist 17\n- no resolve\n+ resolve 5\n" +
			"+ server 1 acl 0 address localhost port 9 max 0 hard 0 weight 0 prio 0\n"
		if got := d.ask(word + "revert check"); got != undone+"nothing was done\n" {
			t.Errorf("%srevert check: %q", word, got)
		}
		if got := d.ask(word + "revert"); got != undone {
			t.Errorf("%srevert: %q", word, got)
		}
		if got := d.ask("blacklist"); got != "17\n" {
			t.Errorf("blacklist %q", got)
		}
		if got := d.ask("reload"); got != "" {
			t.Errorf("reload after it: %q", got)
		}
		contains(t, "another node", d.ask(word+"revert pen2"), "error: revert: this node stands alone")
	}
	rig.WriteFile(t, d.dir, "conf", "blacklist x\n")
	contains(t, "a file with a mistake", d.ask("revert"), "error: revert: "+conf+":1:11: ")
	contains(t, "unexpected argument", d.ask("revert pen2 now"), "error: ")
}

// What counts only when pen starts is told, and does not come into force by a reload.
func TestReloadReportsWhatNeedsARestart(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	conf := rig.WriteFile(t, d.dir, "conf", "blacklist 17\n")
	d.start("-F", conf, "{listen}", "{a}")
	rig.WriteFile(t, d.dir, "conf", "blacklist 17\npid_file /run/x.pid\nallow_exit\n")
	if got, want := d.ask("reload"), "pid_file, allow_exit: as before until pen is started again\n"+
		"pid_file: the service manager relies on it\nallow_exit: for security, it can only be set at the start\n"; got != want {
		t.Errorf("reload says %q, want %q", got, want)
	}
	d.ask("write " + d.dir + "/saved")
	contains(t, "saved", holds(t, filepath.Join(d.dir, "saved"), "pid_file"), "pid_file /run/x.pid\n", "allow_exit\n")
	d.ask("include " + rig.WriteFile(t, d.dir, "more", "metrics 9200\n"))
	d.ask("write " + d.dir + "/saved")
	holds(t, filepath.Join(d.dir, "saved"), "metrics 9200\n")
	rig.WriteFile(t, d.dir, "conf", "control "+d.dir+"/other\n")
	contains(t, "reload", d.ask("reload"), "control: it is also on pen's command line")
}

// The ports for the operator and for Prometheus are where the file says when it is read again. Who
// asks for that gets the answer; what can not be opened stays where it is.
func TestReloadMovesPorts(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	control, metrics := func(n int) string { return d.block.Addr(n, rig.ControlPort) }, func(n int) string { return d.block.Addr(n, 9100) }
	write := func(control, metrics string) string {
		return rig.WriteFile(t, d.dir, "conf", "control "+control+"\nmetrics "+metrics+"\n")
	}
	conf := write(control(1), metrics(1))
	d.Process = rig.Start(t, d.dir, rig.Pen(t), append(rig.AsRoot("-f", "-F", conf), d.expand([]string{"{listen}", "{a}"})...)...)
	d.answers()
	scrape(t, metrics(1))

	write(control(2), metrics(2))
	if got := d.ask("reload"); got != "" {
		t.Errorf("reload says %q", got)
	}
	for _, gone := range []string{control(1), metrics(1)} {
		if c, err := net.Dial("tcp", gone); err == nil {
			c.Close()
			t.Errorf("%s is still open", gone)
		}
	}
	d.control = control(2)
	scrape(t, metrics(2))
	if got := d.ask("control") + d.ask("metrics"); got != control(2)+"\n"+metrics(2)+"\n" {
		t.Errorf("the ports are %q", got)
	}

	taken, err := net.Listen("tcp", metrics(3))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	write("0.0.0.0:8888", metrics(3))
	contains(t, "reload", d.ask("reload"), "control port 0.0.0.0:8888: other machines reach it", "metrics "+metrics(3)+": ", "address already in use",
		"control, metrics: as before until pen is started again\n")
	scrape(t, metrics(2))
	if got := d.ask("metrics"); got != metrics(2)+"\n" {
		t.Errorf("metrics is %q", got)
	}

	write(control(2), "0.0.0.0:9100\nno metrics")
	if got := d.ask("reload"); got != "" {
		t.Errorf("reload says %q", got)
	}
	if c, err := net.Dial("tcp", metrics(2)); err == nil {
		c.Close()
		t.Error("the port for metrics is open without the word")
	}
}

func TestAStartThatFailsTeachesNothing(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	d := place(t)
	d.backend(0)
	data := filepath.Join(d.dir, "data")
	d.start("--data-dir", data, "{listen}", "{a}")
	d.Signal(syscall.SIGTERM)
	d.ends(0)
	d.fails(1, "--data-dir", data, "-b", "99", "-j", "{dir}/nowhere", "{listen}", "{a}")
	d.start("--data-dir", data, "{listen}", "{a}")
	if got := d.ask("blacklist"); got != "30\n" {
		t.Errorf("blacklist %q, want 30: the start that failed is remembered", got)
	}
}

// What --check and a start refuse is refused at run time too.
func TestChangesThatCanNotBe(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	listen := d.block.Listen()
	conf := rig.WriteFile(t, d.dir, "conf", "blacklist 17\n")
	d.start("-F", conf, "{listen}", "{a}")
	own := "address " + strings.Replace(listen, ":", " port ", 1)
	contains(t, "reply", d.ask("server 0 "+own), "error: ", "own listener")
	rig.WriteFile(t, d.dir, "conf", "blacklist 18\nserver 0 "+own+"\n")
	contains(t, "reply", d.ask("reload"), "error: "+conf+":2:1: ", "own listener")
	more := rig.WriteFile(t, d.dir, "more", "\naccess_log x\nlog x\nserver 0 "+own+"\n")
	contains(t, "reply", d.ask("include "+more), "error: "+more+":4:1: ", "own listener", more+":2:1: access_log and log cannot share ")
	if got := d.ask("blacklist"); got != "17\n" {
		t.Errorf("blacklist %q, want 17", got)
	}
	d.ask("service b")
	_, port, _ := strings.Cut(listen, ":")
	contains(t, "reply", d.ask("service b listen :::"+port), "error: ", "is already used by service")
	if got := d.fetch(2); got != "a" {
		t.Errorf("got %q", got)
	}
}

func TestTheReaderOfTheLogMayGo(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(rig.Pen(t), append(rig.AsRoot("-f", "-d", "-C", d.control), d.expand([]string{"{listen}", "{a}"})...)...)
	cmd.Dir, cmd.Env, cmd.Stderr = d.dir, rig.Env(), w
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_ = w.Close()
	d.answers()
	_ = r.Close()
	for range 3 { // each of them logs
		if got := d.fetch(2); got != "a" {
			t.Errorf("got %q", got)
		}
		d.ask("blacklist")
	}
	_ = cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); err != nil {
		t.Errorf("the end: %v", err)
	}
}

func TestStatusFileThatIsADevice(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	d := place(t)
	d.backend(0)
	null := filepath.Join(d.dir, "null")
	if err := syscall.Mknod(null, syscall.S_IFCHR|0o666, 1<<8|3); err != nil {
		t.Fatal(err)
	}
	d.start("-w", null, "{listen}", "{a}")
	contains(t, "status", d.ask("status"), "Pen status page")
	info, err := os.Lstat(null)
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		t.Errorf("the device has become %v, %v", info.Mode(), err)
	}
}

func TestStatusNeedsNoFile(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	d.start("{listen}", "{a}")
	contains(t, "status", d.ask("status"), "Pen status page", "</html>")
}

// A reload refuses a file with which pen would not start, so that an emptied one takes no
// service away.
func TestAFileThatIsEmptiedChangesNothing(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	server := strings.Replace(d.backendAddr(0), ":", " port ", 1)
	good := "listen " + d.block.Listen() + "\nserver 0 address " + server + "\nservice web\nserver 0 address " + server + "\n"
	rig.WriteFile(t, d.dir, "more", good)
	conf := rig.WriteFile(t, d.dir, "conf", "include more\n")
	d.start("-F", conf)
	services := d.ask("services")
	for _, c := range []struct{ file, text, want string }{
		{"conf", "", "no listener"},
		{"conf", "# " + strings.ReplaceAll(good, "\n", "\r"), "a carriage return (CR) without a line feed"},
		{"conf", "# nothing\n", "no listener"},
		{"more", "", "no listener"},
	} {
		rig.WriteFile(t, d.dir, "conf", "include more\n")
		rig.WriteFile(t, d.dir, c.file, c.text)
		if got := d.ask("reload"); !strings.Contains(got, "error: ") || !strings.Contains(got, c.want) {
			t.Errorf("%s %q: got %q, want %q", c.file, c.text, got, c.want)
		}
		if got := d.ask("services"); got != services {
			t.Errorf("%s %q: services\n%swant\n%s", c.file, c.text, got, services)
		}
	}
}
