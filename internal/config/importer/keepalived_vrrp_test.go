package importer

import (
	"os/exec"
	"strings"
	"testing"
)

const instanceHead = "vrrp_instance a {; interface eth0; virtual_ipaddress {; 10.0.0.10/24; }; "

func TestWhatMovesTheAddressIsKeptOrReported(t *testing.T) {
	script := func(command string) string { return `}; vrrp_script s {; script "` + command + `"` }
	lost, needless := []string{"warning: vrrp_script s"}, []string{"note: vrrp_script"}
	for _, c := range []translation{
		{"name server", script("/usr/bin/dig @127.0.0.1 example.org"), lost},
		{"Patroni", script("curl http://localhost:8008/primary"), lost},
		{"nginx", script("pidof nginx"), lost},
		{"in the directory of haproxy", script("/etc/haproxy/check_db.sh"), lost},
		{"in the directory of pen", script("/etc/pen/check_db.sh"), lost},
		{"haproxy", script("killall -0 haproxy"), needless},
		{"script for haproxy", script("/etc/keepalived/check_haproxy.sh"), needless},
		{"classic pen", script("/usr/bin/pgrep -x pen"), needless},
		{"interface of the address", "track_interface {; eth0; }", []string{"note: track_interface eth0"}},
		{"other interface", "track_interface {; wan0 weight -20; }", []string{"warning: track_interface wan0"}},
		{"interface of a group", "}; vrrp_sync_group g {; track_interface {; wan0; }", []string{"warning: track_interface wan0"}},
		{"preferred", "state MASTER; priority 150; preempt_delay 30", []string{"# peers ADDRESS:prio=150 ADDRESS ", "\npreempt 30\n", "warning: priority"}},
		{"own address unknown", "priority 90; unicast_peer {; 10.0.0.12; }", []string{"# peers 10.0.0.12 ADDRESS:prio=90\n", "\npreempt 1\n", "warning: priority"}},
		{"nopreempt", "priority 150; nopreempt", []string{"!preempt ", "!prio"}},
		{"label", "virtual_ipaddress {; 10.0.0.9/24 label eth0:1; }", []string{"note: label"}},
		{"own MAC address", "use_vmac", []string{"warning: use_vmac"}},
	} {
		c.run(t, "keepalived.conf", instanceHead, "; }")
	}
}

// The script in the comment calls each program with the arguments that keepalived gave it.
func TestNotifyScript(t *testing.T) {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip(err)
	}
	text := instanceHead + `notify_master "echo 'now  first'"; notify_fault "echo broken" root; notify echo; priority 150; }; `
	file, _, _ := translated(t, parseSource(t, "keepalived.conf", strings.ReplaceAll(text, "; ", "\n")))
	_, comment, found := strings.Cut(file, "\nnotify /etc/pen/notify\n")
	if !found {
		t.Fatalf("no notify in\n%s", file)
	}
	script := strings.ReplaceAll("\n"+comment, "\n# ", "\n")
	for role, want := range map[string]string{
		"holder":  "now  first\nINSTANCE a MASTER 150\n",
		"standby": "INSTANCE a BACKUP 150\n",
		"fault":   "broken\nINSTANCE a FAULT 150\n",
	} {
		if got, err := exec.CommandContext(t.Context(), "sh", "-c", script, "notify", role, "a", "7").CombinedOutput(); string(got) != want || err != nil {
			t.Errorf("%s: got %q, %v, want %q from\n%s", role, got, err, want, script)
		}
	}
}
