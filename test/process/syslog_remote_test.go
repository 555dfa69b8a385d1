//go:build linux

package process

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pen/test/lib/names"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// rsyslogConf writes each message as the fields that the parser for RFC 5424 has found.
const rsyslogConf = `module(load="imudp")
template(name="fields" type="string"
  string="%%protocol-version%% %%pri-text%% %%hostname%% %%app-name%% %%procid%% %%msgid%% %%structured-data%% %%msg%%\n")
ruleset(name="received") { action(type="omfile" file="%s" template="fields") }
input(type="imudp" address="%s" port="9514" ruleset="received")
action(type="omfile" file="/dev/null")
`

// startRsyslog runs a receiver at port 9514 of the block's host n, and returns the file that it writes.
func startRsyslog(t *testing.T, d *daemon, n int) string {
	t.Helper()
	program := tier.NeedProgram(t, "rsyslogd")
	file := filepath.Join(d.dir, fmt.Sprint("received", n))
	conf := rig.WriteFile(t, d.dir, fmt.Sprint("rsyslog", n), fmt.Sprintf(rsyslogConf, file, d.block.Host(n)))
	receiver := rig.Start(t, d.dir, program, "-n", "-i", "NONE", "-f", conf)
	probe, err := net.Dial("udp", d.block.Addr(n, 9514))
	if err != nil {
		t.Fatal(err)
	}
	defer probe.Close()
	poll.Until(t, rig.Patience, func() bool {
		fmt.Fprint(probe, "<14>1 - - probe - - - ready")
		_, err := os.Stat(file)
		return err == nil
	}, func() string { return "rsyslog receives nothing: " + receiver.Stderr() })
	return file
}

func TestRsyslogReceivesTheAccessLog(t *testing.T) {
	t.Parallel()
	d := place(t)
	first, second := startRsyslog(t, d, 3), startRsyslog(t, d, 4)
	settings := func(receiver int, format string) string {
		const text = "listen %s\nhttp\nhttp_log\nhttp_log_fields user_agent\nrespond 200 ok\naccess_log syslog udp://%s\naccess_log_format %s\n"
		return rig.WriteFile(t, d.dir, "conf", fmt.Sprintf(text, d.block.Listen(), d.block.Addr(receiver, 9514), format))
	}
	request := func(path string) {
		t.Helper()
		head := "GET " + path + " HTTP/1.1\r\nHost: a\r\nConnection: close\r\nUser-Agent: a\t<0>1 \\n \u2028%s\r\n\r\n"
		if reply, err := rig.Send(d.block.Listen(), head); !strings.Contains(reply, " 200 ") {
			t.Fatalf("%s: %q, %v", path, reply, err)
		}
	}
	machine, _ := os.Hostname()
	expect := func(file string, pid int, text string) {
		t.Helper()
		header := fmt.Sprintf("1 user.info %s pen %d access - ", machine, pid)
		got := holds(t, file, text)
		line := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(header) + `\{?"?time.*` + regexp.QuoteMeta(text) + `.*<0>1 .*%s`)
		if !line.MatchString(got) || strings.Count(got, text) != 1 {
			t.Errorf("want one message with %q and %q:\n%s", header, text, got)
		}
	}
	u := upgradableAt(t, d, settings(3, "logfmt"))
	request("/start%0a")
	expect(first, u.pid(), "path=/start%0a ")
	d.awaitReply("counters", "access_log_written 2\n", "access_log_dropped 0\n")

	d.ask("reopen")
	request("/reopen")
	expect(first, u.pid(), "path=/reopen ")

	settings(4, "json")
	contains(t, "reload", d.ask("reload"), "+ access_log syslog udp://"+d.block.Addr(4, 9514)+"\n")
	request("/reload")
	expect(second, u.pid(), `"path":"/reload"`)

	u.upgrade()
	poll.Until(t, rig.Patience, d.Exited, "the old process stays")
	request("/upgrade")
	expect(second, u.pid(), `"path":"/upgrade"`)

	d.ask("write " + d.dir + "/saved")
	holds(t, d.dir+"/saved", "\naccess_log syslog udp://"+d.block.Addr(4, 9514)+"\n")
}

// The name is resolved from inside the jail, and pen serves before it has an address.
func TestRemoteSyslogWithALateNameInAJail(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	d := place(t)
	d.backend(0)
	received := startRsyslog(t, d, 3)
	conn, err := net.ListenPacket("udp", d.block.Addr(9, 53))
	rig.Need(t, err == nil, "a name server's port")
	server := rig.NewNameServer(t, conn)
	server.Fail(names.Failed)
	jail := filepath.Join(d.dir, "jail")
	if err := os.MkdirAll(jail+"/etc", 0o755); err != nil {
		t.Fatal(err)
	}
	rig.WriteFile(t, jail+"/etc", "resolv.conf", "nameserver "+d.block.Host(9)+"\n")
	outside := rig.WriteFile(t, d.dir, "resolv.conf", "nameserver "+d.block.Host(8)+"\n") // nobody listens there
	args := append([]string{"-m", "sh", "-c", `mount --bind "$0" /etc/resolv.conf && exec "$@"`, outside, rig.Pen(t)},
		d.expand([]string{"-f", "-u", "nobody", "-j", jail, "-C", d.control, "--access-log", "syslog udp://logs.example.test:9514", "{listen}", "{a}"})...)
	d.Process = rig.StartCmd(t, d.dir, exec.Command("unshare", args...))
	d.answers()
	if got := d.fetch(2); got != "a" {
		t.Fatalf("answer %q", got)
	}
	d.awaitReply("counters", "access_log_written 0\n", "access_log_dropped 1\n")
	d.logs("can not be resolved", "lines are lost")
	if server.Asked() == 0 {
		t.Error("the first lookup has not asked the jail's name server")
	}

	server.Fail(names.None)
	server.Say(d.block.Host(3))
	d.ask("reopen")
	poll.Until(t, rig.Patience, func() bool {
		d.fetch(3)
		got, _ := os.ReadFile(received)
		return strings.Contains(string(got), "client=127.0.0.3:")
	}, "no line arrives when the name has an address")
	d.logs("log is written again")
}
