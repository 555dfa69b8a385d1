package daemon

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/test/lib/tier"
)

// checkedHere is the report on a file, without what needs a name server.
func checkedHere(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "conf")
	if err := os.WriteFile(file, []byte("listen 127.0.0.1:0\nserver 0 address 127.0.0.2 port 80\n"+text), 0o644); err != nil {
		t.Fatal(err)
	}
	line, err := config.ParseArgs([]string{"-F", file})
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, f := range Check(t.Context(), line) {
		all = append(all, f.Severity+": "+f.What)
	}
	return strings.Join(all, "\n")
}

// What a start would not find on this machine, --check names.
func TestCheckLooksAtTheMachine(t *testing.T) {
	dir := t.TempDir()
	plain := filepath.Join(dir, "plain")
	if err := os.WriteFile(plain, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	const open = "control_acl 1\nacl 1 permit 127.0.0.1\n"
	for text, want := range map[string]string{
		"user nosuchuser":                               "error: user nosuchuser: no such user",
		"chroot /nonexist":                              "error: chroot: stat /nonexist: no such file or directory",
		"chroot " + plain:                               "error: chroot: open " + plain + ": not a directory",
		"pid_file /nonexist/x.pid":                      "error: pid_file: open /nonexist/x.pid: no such file or directory",
		"pid_file /run/nonexist/x.pid":                  "warning: pid_file: open /run/nonexist/x.pid: no such file or directory",
		"web_stats /nonexist/x.html":                    "error: web_stats: open /nonexist/x.html: no such file or directory",
		"data_dir /proc/x":                              "error: data_dir: /proc/x cannot be created: /proc is on a kernel file system",
		"data_dir " + plain:                             "error: data_dir: open " + plain + ": not a directory",
		"data_dir " + dir + "/a/b":                      "",
		"control /nonexist/ctl":                         "error: control: open /nonexist/ctl: no such file or directory",
		"control " + dir + "/ctl":                       "",
		open + "control 192.0.2.1:7000":                 "error: control: this machine does not have the address 192.0.2.1",
		open + "metrics 192.0.2.1:9100":                 "error: metrics: this machine does not have the address 192.0.2.1",
		open + "metrics *:9100\ncontrol 127.0.0.2:7000": "",
		"service web\nserver 0 address 127.0.0.2 port 80\nlisten 192.0.2.1:8080": "error: service web: listen: this machine does not have the address 192.0.2.1",
		"service web\nserver 0 address 127.0.0.2 port 80\nlisten /nonexist/web":  "error: service web: listen: open /nonexist/web: no such file or directory",
	} {
		if got := checkedHere(t, text+"\n"); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

// Who has a port already is named. Here it is this test.
func TestCheckNamesWhoHasThePort(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := l.Addr().(*net.TCPAddr).Port
	text := fmt.Sprintf("service web\nserver 0 address 127.0.0.2 port 80\nlisten 127.0.0.1:%d\n", port)
	want := fmt.Sprintf("warning: service web: listen: daemon.test has port %d (process %d): pen cannot start beside it", port, os.Getpid())
	if got := checkedHere(t, text); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if err := checkPortUnused(l.Addr().(*net.TCPAddr).AddrPort()); err == nil || !strings.Contains(err.Error(), "daemon.test has port") {
		t.Errorf("who takes away what pen has left: got %v", err)
	}
	l.Close()
	if got := checkedHere(t, text); got != "" {
		t.Errorf("nobody has it: got %q", got)
	}
}

// Root may read everything. What counts is what the user may whom the process becomes.
func TestCheckLooksWithTheEyesOfTheUser(t *testing.T) {
	tier.NeedRoot(t)
	dir := t.TempDir()
	for _, at := range []string{dir, filepath.Dir(dir)} { // both are the test's own
		if err := os.Chmod(at, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	log := filepath.Join(dir, "log")
	if err := os.WriteFile(log, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"access_log " + log:            "error: access_log: open " + log + ": permission denied",
		"access_log " + dir + "/new":   "", // root makes it
		"web_stats " + dir + "/page":   "error: web_stats: open " + dir + "/page: permission denied",
		"pid_file " + dir + "/pen.pid": "",
	} {
		if got := checkedHere(t, "user nobody\n"+text+"\n"); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
	if os.Geteuid() != 0 || os.Getuid() != 0 {
		t.Error("the process has become somebody else")
	}
}

// The file is the same on all nodes, so the address of any of them stands for each one's own.
func TestTheAddressOfAPeerIsEachNodesOwn(t *testing.T) {
	peer := func(a string) config.Peer { return config.Peer{Addr: netip.MustParseAddrPort(a)} }
	l := &config.Local{
		Cluster: "shop", Peers: []config.Peer{peer("10.0.0.11:7950"), peer("10.0.0.12:7950"), peer("[2001:db8::13]:7950")},
	}
	l.Self = l.Peers[0].Addr
	for text, want := range map[string]string{
		"10.0.0.12:9100":    "10.0.0.11:9100",
		"10.0.0.11:9100":    "10.0.0.11:9100",
		"2001:db8::13:9100": "10.0.0.11:9100",
		"10.0.0.14:9100":    "10.0.0.14:9100",
		"*:9100":            "*:9100",
		"9100":              "9100",
		"":                  "",
		"/run/pen/ctl":      "/run/pen/ctl",
	} {
		if got := localAddress(l, text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
	l.Cluster = ""
	if got := localAddress(l, "10.0.0.12:9100"); got != "10.0.0.12:9100" {
		t.Errorf("alone: got %s", got)
	}
}
