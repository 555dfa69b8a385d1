package importer

import (
	"strings"
	"testing"
)

func TestMethodsAndBackups(t *testing.T) {
	const (
		b     = "server b 10.0.0.2:80 backup; "
		c     = "server c 10.0.0.3:80 backup; "
		table = "stick-table type ip size 1k; "
	)
	for _, c := range []translation{
		{"weights", "server b 10.0.0.2:80 weight 9", []string{"balance weighted_roundrobin\nsticky off\n", "server a 10.0.0.1:80 weight 1\n", "server b 10.0.0.2:80 weight 9\n", "!warning"}},
		{"defaults for later servers", "default-server backup; server b 10.0.0.2:80", []string{"server a 10.0.0.1:80\n", "server b 10.0.0.2:80 backup\n", "!warning"}},
		{"one backup at a time", b + c, []string{"server b 10.0.0.2:80 prio 1 backup\n", "server c 10.0.0.3:80 prio 2 backup\n", "!warning"}},
		{"weighted backups", "balance static-rr; server d 10.0.0.4:80 backup weight 3; " + c, []string{"danger: balance static-rr"}},
		{"all backups", b + c + "option allbackups", []string{"server c 10.0.0.3:80 backup\n", "!prio", "!warning"}},
		{"clients stay", b + table + "stick on src", []string{"balance weighted_roundrobin\nsticky address\n", "server b 10.0.0.2:80 backup sticky\n", "!warning"}},
		{"all clients stay", b + table + "stick on dst", []string{"danger: stick on dst", "fail back"}},
	} {
		c.run(t, "haproxy.cfg", "listen l; bind :80; server a 10.0.0.1:80; ", "")
	}
}

func TestStandbysServeWhatIsNotOnAVirtualAddress(t *testing.T) {
	for bind, want := range map[string]bool{"*:80": true, ":::80": true, "127.0.0.1:80": true, "/run/l": true, "10.0.0.10:80": false, "[fd00::a]:80": false, "*:80\nsource 10.0.0.10": false} {
		file, _, _ := translated(t,
			parseSource(t, "haproxy.cfg", "listen l\nserver a 10.0.1.1:80\nbind "+bind+"\n"),
			parseSource(t, "keepalived.conf", "vrrp_instance a {\nvirtual_ipaddress {\n10.0.0.10/24\nfd00::a/64\n}\n}\n"))
		if checked(t, file); strings.Contains(file, "\nserve_standby\n") != want {
			t.Errorf("bind %s: want serve_standby %v in\n%s", bind, want, file)
		}
	}
}
