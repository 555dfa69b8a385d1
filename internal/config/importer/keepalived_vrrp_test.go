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
			"\ntrack exec /usr/bin/dig @127.0.0.1 example.org\ntrack_interval 2\ntrack_timeout 2\ntrack_rise 3\ntrack_fall 1\n", "now waits 4 s", "!run_as", "!track_all_down",
		}},
		{"without a path", script(`'curl -f http://localhost:8008/primary'`), []string{"\ntrack exec /usr/bin/env curl -f http://localhost:8008/primary\n"}},
		{"shell", script(`"a | grep \"b c\""`), []string{`track exec /bin/sh -c a\x20|\x20grep\x20"b\x20c"` + "\n", "warning: script: a shell"}},
		{"bash", script(`"</dev/tcp/127.0.0.1/80"`), []string{"track exec /bin/bash -c </dev/tcp/127.0.0.1/80\n"}},
		{"no shell for a URL", script(`"/bin/curl http://a/?b=1&c=2 -H 'A: b'"`), []string{`track exec /bin/curl http://a/?b=1&c=2 -H A:\x20b` + "\n"}},
		{"empty argument", script(`"/bin/s ''"`), []string{`track exec /bin/sh -c /bin/s\x20''` + "\n"}},
		{"arguments without quotes", script("/bin/s a"), []string{"track exec /bin/s\n", "warning: script: the words after"}},
		{"fall", script("/bin/s", "interval 2", "fall 5"), []string{"\ntrack_fall 5\ntrack_fast_interval 2\n", "!warning: fall"}},
		{"weight and notify", "notify_backup /bin/b; " + script("/bin/s", "weight -20"), []string{"as FAULT, not as BACKUP"}},
		{"weight and link", "track_interface {; eth2 weight -5; }; " + script("/bin/s", "weight -20"), []string{"warning: eth2: `track_all_down serve`"}},
		{"three nodes", "unicast_src_ip 10.0.0.1; unicast_peer {; 10.0.0.2; 10.0.0.3; }", []string{"note: peers: pen holds the addresses only while a majority"}},
		{"two nodes", "unicast_src_ip 10.0.0.1; unicast_peer {; 10.0.0.2; }", []string{"!majority"}},
		{"nginx", script(`"pidof nginx"`), []string{"\ntrack exec /usr/bin/env pidof nginx\n", "\ntrack_run_as root\n", "run-as.conf"}},
		{"haproxy stays", script(`"/usr/bin/killall -0 haproxy"`), []string{"\ntrack exec /usr/bin/killall -0 haproxy\n"}},
		{"socket of root", script(`"curl --unix-socket /run/a http://a/"`), []string{"\ntrack_run_as root\n"}},
		{"user of all programs", script("/bin/s", "}; global_defs {; script_user db adm"), []string{"\ntrack_run_as db\n", "warning: group adm"}},
		{"two users", script("/bin/s", "user db", second), []string{"\ntrack_run_as db\n", "danger: user root"}},
		{"weight and nopreempt", "nopreempt; " + script("/bin/s", "weight 2"), []string{"danger: weight of s"}},
		{"weight of the owner", "priority 255; " + script("/bin/s", "weight 2"), []string{"!\ntrack", "warning: s: left out"}},
		{"weight in a group", script("/bin/s", "weight 2", second), []string{"!exec /bin/s", "warning: s: left out"}},
		{"weight beside the nodes' link", "}; vrrp_instance b {; interface sync0; virtual_ipaddress {; 10.0.0.9/24 dev eth0; }; " + script("/bin/s", "weight 2"), []string{"\ntrack_all_down serve\n"}},
		{"starts the old balancer", `notify_master "service pen start"`, []string{"danger: notify_master"}},
		{"no_accept", "no_accept", []string{"danger: no_accept"}},
		{"two families", "virtual_ipaddress {; 10.0.0.9; fd00::9; }", []string{"\nvip fd00::9/128", "warning: virtual_ipaddress"}},
		{"in the directory of pen", script("/etc/pen/check_db.sh"), []string{"\ntrack exec /etc/pen/check_db.sh\n"}},
		{"classic pen", script(`"/usr/bin/pgrep -x pen"`), []string{"note: vrrp_script", "!\ntrack"}},
		{"weight", script("/bin/s", "weight -20"), []string{"\ntrack_all_down serve\n", "warning: weight of s"}},
		{"weight overridden", "track_script {; s weight 0; }; }; vrrp_script s {; script /bin/s; weight 2", []string{"\ntrack exec", "!weight"}},
		{"with and without weight", script("/bin/s", "weight 2", second, "sync_group_tracking_weight"), []string{"!\ntrack_all_down", "unless you add", "track_interval 1\ntrack_timeout 5\ntrack_rise 1\ntrack_fall 11\n", "warning: interval"}},
		{"reverse", script("/bin/s", "weight 2 reverse"), []string{"!\ntrack", "danger: s: "}},
		{"not tracked", "}; vrrp_script s {; script /bin/s", []string{"!track", "no effect"}},
		{"not defined", "track_script {; s; }", []string{`error: track_script: "s" is not defined`}},
		{"process", "track_process {; p; }; }; vrrp_track_process p {; process mysqld", []string{"\ntrack exec /usr/bin/env pgrep -x mysqld\ntrack_run_as root\n"}},
		{"interface of the advertisements", "}; vrrp_instance b {; interface sync0; virtual_ipaddress {; 10.0.0.9/24 dev eth0; }", []string{"\ntrack link sync0\n"}},
		{"two addresses in a line", "virtual_ipaddress {; 10.0.0.8 10.0.0.9; }", []string{"warning: 10.0.0.9: "}},
		{"user of a program", "notify_master /bin/n master", []string{"#     /bin/n\n", "\nnotify_run_as master\n", "warning: notify_master: the words after"}},
		{"script that pen checks", script(`"/bin/sh /etc/s"`), []string{"!does not check"}},
		{"program without a path", script(`"pidof nginx"`), []string{"warning: pidof: pen does not check"}},
		{"program behind notify", `notify_master "/bin/sh /etc/n"`, []string{"warning: /bin/sh, /etc/n: pen does not check"}},
		{"in a home directory", script("/root/check.sh"), []string{"\ntrack_run_as root\n"}},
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
