//go:build linux

package deploy

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// TestFirstStart makes a cluster as somebody does who has only installed pen: one command on the
// first node, and there the lines that it prints.
func TestFirstStart(t *testing.T) {
	s := newSite(t, 3, "three.conf", readUnit(t, "pen.service"))
	for i, m := range s.nodes {
		m.installed(4100 + i) // each machine numbers its users by itself
	}
	a := s.nodes[0]
	if out, err := a.Run(t.Context(), append(a.door(), "pen --init")...); err == nil || !strings.Contains(out, "missing: port") {
		t.Errorf("without a terminal: %s, %v", out, err)
	}
	out := a.inside("pen --init --" + slowTiming + " --peers 10.0.0.11,10.0.0.12,10.0.0.13 --vip 10.0.0.10/24 80 10.0.1.1 10.0.1.2")
	if strings.Contains(out, "warning") {
		t.Errorf("it warns of its own files:\n%s", out)
	}
	lines := regexp.MustCompile(`(?m)^  (.*)$`).FindAllStringSubmatch(out, -1)
	if len(lines) != 4 || lines[3][1] != "penctl /run/pen/ctl cluster" {
		t.Fatalf("it prints other lines than the test knows:\n%s", out)
	}
	for _, l := range lines[:3] {
		a.inside(l[1])
	}
	for _, m := range s.nodes {
		if started, err := os.ReadFile(m.at("systemctl")); err != nil || string(started) != "enable --now pen\n" {
			t.Errorf("%s: systemctl was given %q, %v", m.Name, started, err)
		}
		if out := m.inside("pen --check -F /etc/pen/pen.conf"); out != "" {
			t.Errorf("%s: --check says %s", m.Name, out)
		}
		m.startInside()
	}
	s.answers(address, "web")
	for _, m := range s.nodes {
		m.says("quorum, 3 of 3 alive", "cluster")
	}

	// Somebody has copied the key by hand, and asks what is wrong.
	b := s.nodes[1]
	b.inside("chown root:root /etc/pen/cluster.key")
	advice := regexp.MustCompile(`cannot read /etc/pen/cluster.key: (.*)`).FindStringSubmatch(b.inside("pen --check -F /etc/pen/pen.conf"))
	if advice == nil {
		t.Fatal("--check by root does not say that the service can not read the key")
	}
	b.inside(advice[1])
	b.stop()
	b.startInside()
	b.says("quorum, 3 of 3 alive", "cluster")

	// What root has left behind is in the way of the service, which says what to type.
	b.stop()
	for _, line := range []string{"chown -R root: " + b.at("state/cluster"), "chmod 0600 /etc/pen/pen.conf"} {
		b.inside(line)
		b.refuses()
	}
	b.startInside()

	// A key that was made by hand is right for the service at once.
	b.says("quorum, 3 of 3 alive", "cluster")
	b.stop()
	b.inside("rm /etc/pen/cluster.key; pen --genkey > /etc/pen/cluster.key")
	if out := b.inside("pen --check -F /etc/pen/pen.conf; stat -c %U:%G:%a /etc/pen/cluster.key"); out != "root:pen:640\n" {
		t.Errorf("a new key: %s", out)
	}

	// Somebody comes from keepalived with multicast instead.
	b.inside("rm /etc/pen/*; mkdir /etc/keepalived")
	rig.WriteFile(t, b.at("system/etc/keepalived"), "keepalived.conf", "vrrp_instance web {\n interface eth0\n virtual_ipaddress {\n  10.0.0.10/24\n }\n}\n")
	const translate = "pen --import /etc/keepalived/keepalived.conf --peers 10.0.0.11,10.0.0.12 --output /etc/pen"
	if out := b.inside(translate + " 2>&1 || echo warned"); !strings.Contains(out, "warning: priority") || !strings.Contains(out, "warned") {
		t.Errorf("the import does not warn that it has guessed the order: %s", out)
	}
	if out := b.inside("pen --check -F /etc/pen/pen.conf && cat /etc/pen/pen.conf"); !strings.Contains(out, "vip 10.0.0.10/24") || !strings.Contains(out, "peers 10.0.0.11") {
		t.Errorf("the imported file: %s", out)
	}
}

// installed gives the machine an /etc, a /run and a /var/lib of its own, with the user that the package makes
// and a service manager that only writes down what it is told.
func (m *machine) installed(uid int) {
	t := m.site.t
	t.Helper()
	for _, dir := range []string{"system/etc/pen", "system/bin", "system/lib", "system/run/systemd/system"} {
		must(t, os.MkdirAll(m.at(dir), 0o755))
	}
	must(t, os.RemoveAll(m.at("etc")))
	must(t, os.Symlink("system/etc/pen", m.at("etc")))
	must(t, os.Chown(m.at("run"), uid, uid))
	must(t, os.Chown(m.at("state"), uid, uid))
	user := fmt.Sprintf("pen:x:%d:%[1]d::/:/bin/false\n", uid)
	rig.WriteFile(t, m.at("system/etc"), "passwd", "root:x:0:0::/:/bin/sh\n"+user)
	rig.WriteFile(t, m.at("system/etc"), "group", fmt.Sprintf("root:x:0:\npen:x:%d:\n", uid))
	script := func(name, text string) {
		must(t, rig.WriteProgram(m.at("system/bin/"+name), []byte("#!/bin/sh\n"+text)))
	}
	script("systemctl", "echo \"$@\" >"+m.at("systemctl")+"\n")
	script("ssh", "case $1 in\n"+m.hosts()+"*) exit 255;;\nesac\n")
	m.user = uid
}

// hosts are the other machines, as a shell that looks for them has them.
func (m *machine) hosts() string {
	var b strings.Builder
	for i, other := range m.site.nodes {
		fmt.Fprintf(&b, "root@10.0.0.%d) exec %s \"$2\";;\n", 11+i, strings.Join(other.door(), " "))
	}
	return b.String()
}

// door is the command that runs a line of the shell on this machine, in its own directories.
func (m *machine) door() []string {
	file := m.at("door")
	text := fmt.Sprintf("#!/bin/sh\nset -e\nmount --bind %s/system/etc /etc\nmount --bind %[1]s/system/run /run\nmount --bind %[1]s/system/lib /var/lib\nPATH=%[1]s/system/bin:%s:$PATH\nexec sh -c \"$1\"\n", m.Dir, m.site.bin)
	if old, _ := os.ReadFile(file); string(old) != text { // an earlier command may be starting it just now
		must(m.site.t, rig.WriteProgram(file, []byte(text)))
	}
	return []string{"unshare", "--mount", file}
}

func (m *machine) inside(line string) string {
	m.site.t.Helper()
	out, err := m.Run(m.site.t.Context(), append(m.door(), line)...)
	if err != nil {
		m.site.t.Fatalf("%s: %s: %v", m.Name, line, err)
	}
	return out
}

// startInside runs ExecStart as the user of this machine.
func (m *machine) startInside() {
	m.site.t.Helper()
	c := m.site.unit.cage(m.site.t)
	c.User = m.user
	c.Env = []string{"NOTIFY_SOCKET=" + m.at("notify"), "LC_ALL=C", "PATH=/usr/bin:/bin"}
	m.startIn(c, m.here(m.site.unit.one(m.site.t, "ExecStart"))...)
	m.hear("READY=1")
}

// refuses wants a start to fail, and does what the message tells.
func (m *machine) refuses() {
	t := m.site.t
	t.Helper()
	c := m.site.unit.cage(t)
	c.User = m.user
	m.startIn(c, m.here(m.site.unit.one(t, "ExecStart"))...)
	if status, ended := m.pen.Wait(patience); !ended || status != 1 {
		t.Errorf("status %d, ended %v", status, ended)
	}
	advice := regexp.MustCompile(`permission denied: .*: (ch.*)`).FindStringSubmatch(m.pen.Log())
	if advice == nil {
		t.Fatalf("no advice in %s", m.pen.Log())
	}
	m.inside(advice[1])
}
