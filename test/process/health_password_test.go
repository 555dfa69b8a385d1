//go:build linux

package process

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/servers"
)

// TestPasswordOfHealthChecks: only root can read its file, and nothing that pen says or stores has it.
func TestPasswordOfHealthChecks(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	const password = "timeout hunter2" // which `include` would take for a setting, and quote
	port := strconv.Itoa(rig.NewPort(t))
	redis := servers.NewHome(t, "redis-server").Start("redis-server", "--port", port, "--bind", "127.0.0.1", "127.0.0.2", "--save", "", "--requirepass", password)
	d := place(t)
	d.up(redis, "127.0.0.2:"+port)
	secret, data := filepath.Join(d.dir, "password"), filepath.Join(d.dir, "data")
	text := fmt.Sprintf("listen %s\ndata_dir %s\nhealth redis primary\nno single_primary\nhealth_password_file password\nhealth_interval 0.05\nserver 0 address 127.0.0.1 port %s\n", d.block.Listen(), data, port)
	conf := rig.WriteFile(t, d.dir, "conf", text)
	check := rig.Start(t, d.dir, rig.Pen(t), "--check", "-F", conf)
	check.Wait(rig.Patience)
	contains(t, "--check", check.Stdout()+check.Stderr(), "conf:5", "error", secret)

	if err := os.WriteFile(secret, []byte(password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	uid, _ := nobody(t)
	d.start("-u", strconv.Itoa(uid), "-d", "-F", conf)
	shows := func(server int, words ...string) {
		t.Helper()
		line := ""
		poll.Expect(t, rig.Patience, func() bool {
			line = strings.Split(d.ask("servers"), "\n")[server]
			return strings.Contains(line, words[0])
		}, func() string { return fmt.Sprintf("no %q in %q", words[0], line) })
		contains(t, "servers", line, words[1:]...)
	}
	d.ask("server 1 address 127.0.0.2 port " + port)
	shows(1, "state failed", "does_not_name_this_server")
	d.logs("health check has no password")
	contains(t, "write", d.ask("write "+filepath.Join(data, "saved")), "would go to 127.0.0.2")
	rig.WriteFile(t, d.dir, "conf", text+"server 1 address 127.0.0.2 port "+port+"\n")
	contains(t, "reload", d.ask("reload"), "the previous version stays in use")
	shows(1, "state up")
	shows(0, "state up")

	if err := os.Chmod(secret, 0o644); err != nil {
		t.Fatal(err)
	}
	said := ""
	for _, command := range []string{"include " + secret, "write " + filepath.Join(data, "saved"), "cluster backup backup", "config", "doctor", "events", "servers", "health_password_file"} {
		said += d.ask(command)
	}
	stored, _ := filepath.Glob(filepath.Join(data, "*"))
	for _, name := range stored {
		b, _ := os.ReadFile(name)
		said += string(b)
	}
	if said += d.Stderr(); strings.Contains(said, "hunter2") || !strings.Contains(said, "health_password_file "+secret) {
		t.Errorf("want the name of the file, and not the password, in\n%q", said)
	}
}

// TestDoctorNamesMissingPassword: pen starts without the file, and on a standby nothing else says
// why its checks fail.
func TestDoctorNamesMissingPassword(t *testing.T) {
	t.Parallel()
	d := place(t)
	text := fmt.Sprintf("listen %s\nhealth redis\nhealth_password_file password\nserver 0 address 127.0.0.1 port %d\n", d.block.Listen(), rig.NewPort(t))
	d.start("-F", rig.WriteFile(t, d.dir, "conf", text))
	contains(t, "doctor", d.ask("doctor"), "a health check has no password", filepath.Join(d.dir, "password"))
	rig.WriteFile(t, d.dir, "password", "secret\n")
	d.ask("reload")
	if got := d.ask("doctor"); strings.Contains(got, "password") {
		t.Errorf("after a reload with the file:\n%s", got)
	}
}
