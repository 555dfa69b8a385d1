package importer

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyAPlainTestOfTheBalancerIsDroppedWithoutADanger(t *testing.T) {
	const haproxy = "defaults\nmode http\nlisten web\nbind *:80\nstats uri /stats\nserver a 10.0.1.1:80\nlisten stats\nbind *:8404\nstats uri /\n" +
		"listen transparent\nbind *:81\nsource 0.0.0.0 usesrc clientip\nserver a 10.0.1.1:80\n"
	program := func(text string) string {
		name := filepath.Join(t.TempDir(), "check")
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return filepath.ToSlash(name)
	}
	for _, c := range []struct {
		command, tracked string // the end of the track line; empty: there is none
		danger           bool
	}{
		{"killall -0 haproxy", "", false},
		{"/usr/bin/pkill -0 -x haproxy", "", false},
		{"/bin/systemctl is-active --quiet haproxy.service", "", false},
		{"/bin/sh -c 'pidof haproxy >/dev/null || exit 1'", "", false},
		{"/bin/sh -c 'pidof haproxy && primary'", "/bin/sh -c primary", false},
		{"/bin/sh -c 'pidof haproxy || primary'", `||\x20primary`, true},
		{"test ! -e /etc/keepalived/disable-haproxy", "disable-haproxy", true},
		{"pidof haproxy-exporter", "haproxy-exporter", true},
		{"pidof openvpn", "openvpn", false},
		{"/etc/keepalived/check_haproxy.sh", "", true},
		{"/absent/check", "/absent/check", true},
		{program("pidof haproxy"), "/check", true},
		{program("pidof nginx || systemctl stop keepalived"), "/check", true},
		{program("kill $(cat /run/keepalived.pid)"), "/check", true},
		{program("docker stop lb_keepalived_1"), "/check", true},
		{program("/etc/keepalived/stop_keepalived.sh"), "/check", true},
		{program("ps ax | awk '/[k]eepalived/ {print $1}' | xargs kill"), "/check", true},
		{program("killall -0 zookeeper"), "/check", false},
		{program("/etc/init.d/keepalived stop"), "/check", true},
		{program("# for keepalived\n/etc/keepalived/ready >/var/log/keepalived.log"), "/check", false},
		{program("curl localhost:8404"), "/check", true},
		{"/bin/bash " + program("pidof haproxy"), "/check", true},
		{"timeout 2 /bin/sh -c '" + program("pidof haproxy") + " now'", "now", true},
		{"/usr/bin/python3 /absent/check", "/absent/check", true},
		{"/bin/bash " + program("pg_isready"), "/check", false},
		{"curl -f http://127.0.0.1:81/", "", true},
		{program("pg_isready"), "/check", false},
		{"curl -f http://127.0.0.1/", "127.0.0.1/", false},
		{"curl -f http://127.0.0.1:8008/", ":8008/", false},
		{"curl -f http://127.0.0.1/stats", "", true},
		{"nc -z localhost 8404", "", true},
	} {
		text := strings.ReplaceAll(instanceHead+`track_script {; s; }; }; vrrp_script s {; script "`+c.command+`"; }`, "; ", "\n")
		file, notes, _ := translated(t, parseSource(t, "haproxy.cfg", haproxy), parseSource(t, "keepalived.conf", text))
		_, track, _ := strings.Cut(file, "\ntrack ")
		track, _, _ = strings.Cut(track, "\n")
		if !strings.HasSuffix(track, c.tracked) || c.tracked == "" && track != "" || strings.Contains(notes, "danger: vrrp_script") != c.danger {
			t.Errorf("want %+v, got\n%s%s", c, file, notes)
		}
	}
}

func TestZeroInAScriptMeansOne(t *testing.T) {
	translation{"times", "interval 0; timeout 0", []string{"track_interval 1\n", "track_timeout 1\n"}}.
		run(t, "keepalived.conf", instanceHead+"track_script {; s; }; }; vrrp_script s {; script /bin/true; ", "; }")
}
