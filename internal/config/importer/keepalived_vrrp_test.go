package importer

import (
	"os/exec"
	"strings"
	"testing"
)

const instanceHead = "vrrp_instance a {; interface eth0; virtual_ipaddress {; 10.0.0.10/24; }; "

func TestWhatMovesTheAddressIsKeptOrReported(t *testing.T) {
	script := func(command string, more ...string) string {
		return `track_script {; s; }; }; vrrp_script s {; script ` + strings.Join(append([]string{command}, more...), "; ")
	}
	const second = "}; vrrp_script o {; script /bin/o; interval 5; fall 3; }; vrrp_sync_group g {; group {; a; }; track_script {; o; }"
	for _, c := range []translation{
		{"name server", script(`"/usr/bin/dig @127.0.0.1 example.org"`, "interval 2", "rise 3"), []string{
			"\ntrack exec /usr/bin/dig @127.0.0.1 example.org\ntrack_interval 2\ntrack_timeout 2\ntrack_rise 3\ntrack_fall 1\n", "warning: vrrp_script s: the program runs as", "!track_all_down",
		}},
		{"without a path", script(`'curl -f http://localhost:8008/primary'`), []string{"\ntrack exec /usr/bin/env curl -f http://localhost:8008/primary\n"}},
		{"shell", script(`"a | grep \"b c\""`), []string{`track exec /bin/sh -c a\x20|\x20grep\x20"b\x20c"` + "\n"}},
		{"bash", script(`"</dev/tcp/127.0.0.1/80"`), []string{"track exec /bin/bash -c </dev/tcp/127.0.0.1/80\n"}},
		{"nginx", script(`"pidof nginx"`), []string{"\ntrack 80 tcp\n", "warning: vrrp_script s: pen sees no processes"}},
		{"haproxy stays", script(`"/usr/bin/killall -0 haproxy"`), []string{"\ntrack exec /usr/bin/env systemctl is-active --quiet haproxy\n"}},
		{"in the directory of pen", script("/etc/pen/check_db.sh"), []string{"\ntrack exec /etc/pen/check_db.sh\n"}},
		{"classic pen", script(`"/usr/bin/pgrep -x pen"`), []string{"note: vrrp_script", "!\ntrack"}},
		{"weight", script("/bin/s", "weight -20"), []string{"\ntrack_all_down serve\n", "warning: weight of s"}},
		{"weight overridden", "track_script {; s weight 0; }; }; vrrp_script s {; script /bin/s; weight 2", []string{"\ntrack exec", "!weight"}},
		{"with and without weight", script("/bin/s", "weight 2", second), []string{"!\ntrack_all_down", "unless you add", "track_interval 1\ntrack_timeout 5\ntrack_rise 1\ntrack_fall 3\n", "warning: interval"}},
		{"reverse", script("/bin/s", "weight 2 reverse"), []string{"!\ntrack", "warning: s: "}},
		{"not tracked", "}; vrrp_script s {; script /bin/s", []string{"!track", "no effect"}},
		{"not defined", "track_script {; s; }", []string{`error: track_script: "s" is not defined`}},
		{"process", "track_process {; p; }; }; vrrp_track_process p {; process mysqld", []string{"\ntrack 3306 mysql\n"}},
		{"interface of the advertisements", "}; vrrp_instance b {; interface sync0; virtual_ipaddress {; 10.0.0.9/24 dev eth0; }", []string{"\ntrack link sync0\n"}},
		{"two addresses in a line", "virtual_ipaddress {; 10.0.0.8 10.0.0.9; }", []string{"warning: 10.0.0.9: "}},
		{"user of a program", "notify_master /bin/n master", []string{"#     /bin/n\n", "warning: notify_master: the words after"}},
		{"in a home directory", script("/root/check.sh"), []string{"ProtectHome"}},
		{"stop of a general program", "notify /bin/n", []string{"ExecStopPost=/etc/pen/notify stop"}},
		{"stop", "notify_stop /bin/n", []string{"# stop)\n#     /bin/n\n", "ExecStopPost=/etc/pen/notify stop"}},
		{"interface of the address", "track_interface {; eth0; }", []string{"note: track_interface eth0"}},
		{"other interface", "track_interface {; wan0 weight -20; }", []string{"\ntrack link wan0\ntrack_all_down serve\n"}},
		{"interface of a group", "}; vrrp_sync_group g {; track_interface {; wan0; }", []string{"\ntrack link wan0\n", "!track_"}},
		{"preferred", "priority 150; preempt_delay 30", []string{"# peers ADDRESS:prio=150 ADDRESS ", "\npreempt 30\n", "warning: priority"}},
		{"own address unknown", "priority 90; unicast_peer {; 10.0.0.12; }", []string{"# peers 10.0.0.12 ADDRESS:prio=90\n", "\npreempt 1\n", "warning: priority"}},
		{"ignored by keepalived", "state MASTER; nopreempt", []string{"!\npreempt ", "warning: nopreempt"}},
		{"nopreempt", "priority 150; nopreempt", []string{"!preempt ", ":prio=150"}},
		{"label", "virtual_ipaddress {; 10.0.0.9/24 label eth0:1; }", []string{"\nvip 10.0.0.9/24 dev eth0 label eth0:1\n"}},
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
		"stop":    "INSTANCE a STOP 150\n",
		"fault":   "broken\nINSTANCE a FAULT 150\n",
	} {
		if got, err := exec.CommandContext(t.Context(), "sh", "-c", script, "notify", role, "a", "7").CombinedOutput(); string(got) != want || err != nil {
			t.Errorf("%s: got %q, %v, want %q from\n%s", role, got, err, want, script)
		}
	}
}
