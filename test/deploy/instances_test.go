//go:build linux

package deploy

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
)

func TestInstanceUnitIsAsStrictAsTheService(t *testing.T) {
	want := readUnit(t, "pen.service")
	for key, value := range map[string]string{
		"Description":    "pen, instance %i",
		"ExecStart":      "/usr/local/bin/pen -f --instance %i",
		"ExecReload":     "/usr/local/bin/penctl -i %i reload",
		"ExecStopPost":   "-/usr/local/bin/pen --release --instance %i",
		"StateDirectory": "pen@%i", "RuntimeDirectory": "pen@%i",
	} {
		want[key] = []string{value}
	}
	if d := cmp.Diff(want, readUnit(t, "pen@.service")); d != "" {
		t.Errorf("pen@.service: got + want -\n%s", d)
	}
}

// withInstances gives each machine its own /etc, /run and /var/lib, and makes it use pen@.service.
func (s *site) withInstances() {
	s.unit = readUnit(s.t, "pen@.service")
	for i, m := range s.nodes {
		m.installed(4100 + i)
	}
}

// instanceLine is a command of the unit for that instance.
func (m *machine) instanceLine(key, name string) string {
	return strings.NewReplacer("%i", name, "-/usr/local/bin", m.site.bin, "/usr/local/bin", m.site.bin).Replace(m.site.unit.one(m.site.t, key))
}

// launch does for an instance what systemd does, up to ExecStart.
func (m *machine) launch(name string) *lab.Process {
	t := m.site.t
	t.Helper()
	c := m.site.unit.cage(t)
	c.User, c.Env = m.user, []string{"NOTIFY_SOCKET=" + m.at("notify"), "LC_ALL=C", "PATH=/usr/bin:/bin"}
	dirs := fmt.Sprintf("install -d -o pen -g pen /run/%s /var/lib/%s", m.instanceLine("RuntimeDirectory", name), m.instanceLine("StateDirectory", name))
	caged := c.write(t, m.Dir, strings.Fields(m.instanceLine("ExecStart", name))...)
	p, err := m.Start(append(m.door(), dirs+" && exec "+strings.Join(caged, " "))...)
	must(t, err)
	m.pen = p
	return p
}

func (m *machine) startInstance(name string) *lab.Process {
	m.site.t.Helper()
	p := m.launch(name)
	m.hear("READY=1")
	return p
}

// hasAddresses waits until the machine has exactly these virtual addresses, by their last number.
func (m *machine) hasAddresses(want string) {
	m.site.t.Helper()
	m.until("<"+want+">", func() (string, error) {
		var have []string
		for _, last := range []string{"10", "20"} {
			if m.left("10.0.0." + last) {
				have = append(have, last)
			}
		}
		return "<" + strings.Join(have, " ") + ">", nil
	})
}

// twoActiveNodes runs the recipe: its commands write its files, each node gets its address, and
// the one that remains gets both.
func twoActiveNodes(t *testing.T, s *site) {
	s.withInstances()
	a, b := s.nodes[0], s.nodes[1]
	section := []byte(first(t, "(?ms)^## Two active nodes$(.*?)(?:^## |\\z)", docsPage(t, "recipes.md")))
	commands := strings.Split(strings.TrimSpace(strings.ReplaceAll(first(t, "(?ms)^```sh\n(.*?)^```$", section), "\\\n", "")), "\n")
	files := regexp.MustCompile("(?ms)^```pen\n(.*?)^```$").FindAllSubmatch(section, -1)
	names := []string{"a", "b"}
	var applies []string
	for i, name := range names {
		printed := regexp.MustCompile(`(?m)^  (.*)$`).FindAllStringSubmatch(a.inside(commands[i]), -1)
		if len(printed) != 5 || printed[0][1] != "systemctl enable --now pen@"+name || printed[4][1] != "penctl -i "+name+" cluster" {
			t.Fatalf("%s prints %q", commands[i], printed)
		}
		a.inside(printed[1][1] + " && " + printed[2][1])
		if got := b.inside("grep -v ^# /etc/pen/" + name + "/pen.conf"); got != string(files[i][1]) {
			t.Errorf("%s writes\n%s\nbut the recipe has\n%s", commands[i], got, files[i][1])
		}
		if got := a.inside("cat /etc/pen/" + name + "/site.conf"); got != string(files[2][1]) {
			t.Errorf("%s writes\n%s\nbut the recipe has\n%s", commands[i], got, files[2][1])
		}
		applies = append(applies, printed[3][1])
	}
	startBoth := func(m *machine) {
		for _, name := range names {
			m.startInstance(name)
		}
	}
	atRest := func() {
		t.Helper()
		a.hasAddresses("10")
		b.hasAddresses("20")
		s.answers("10.0.0.10:80", "web")
		s.answers("10.0.0.20:80", "web")
	}
	for _, m := range s.nodes {
		startBoth(m)
	}
	a.inside(strings.Join(applies, " && "))
	atRest()
	for _, name := range names {
		if out := b.inside("pen --check --instance " + name + " && penctl -i " + name + " vip"); !strings.HasPrefix(out, map[string]string{"a": "10.0.0.10/24", "b": "10.0.0.20/24"}[name]) {
			t.Errorf("instance %s: %s", name, out)
		}
	}
	for i, name := range names {
		for _, m := range s.nodes {
			m.inside(fmt.Sprintf("echo metrics %d >>/etc/pen/%s/pen.conf && penctl -i %[2]s reload", metricsPort+i, name))
		}
		s.instanceIsHealthy(func(words ...string) (string, error) {
			return a.Run(t.Context(), append(a.door(), "penctl -i "+name+" "+strings.Join(words, " "))...)
		}, metricsPort+i)
	}

	a.Signal(syscall.SIGKILL)
	for _, name := range names {
		a.until("", func() (string, error) { // refused while the killed process still has its port
			return a.Run(t.Context(), append(a.door(), a.instanceLine("ExecStopPost", name))...)
		})
	}
	a.hasAddresses("")
	b.hasAddresses("10 20")
	s.answers("10.0.0.10:80", "web")
	startBoth(a)
	atRest()
}

// Instances that even have the same cluster name leave each other's addresses and rules alone.
func TestInstancesKeepApart(t *testing.T) {
	s := newSite(t, 1, "one.conf", readUnit(t, "pen.service"))
	s.withInstances()
	m := s.nodes[0]
	initialize := func(name, vip string) (string, error) {
		line := "pen --init --instance " + name + " --cluster same --peers 10.0.0.11 --vip " + vip + "/24 80 10.0.1.1"
		return m.Run(t.Context(), append(m.door(), line)...)
	}
	for name, vip := range map[string]string{"a": "10.0.0.10", "b": "10.0.0.20"} {
		_, err := initialize(name, vip)
		must(t, err)
	}
	if out, err := initialize("c", "10.0.0.10"); err == nil || !strings.Contains(out, "vip 10.0.0.10 is in /etc/pen/a/pen.conf already") {
		t.Errorf("--init with the address of a: %s, %v", out, err)
	}
	first := m.startInstance("a")
	m.hasAddresses("10")
	// With their handles, so that rules which were removed and restored differ.
	rules := func() string {
		return m.inside("nft -a list chain inet pen_same in; nft -a list chain arp pen_same answers")
	}
	before := rules()
	monitor, err := m.Start("ip", "-o", "monitor", "address")
	must(t, err)

	b := m.startInstance("b")
	m.hasAddresses("10 20")
	s.answers("10.0.0.20:80", "web")

	const refusal = "vip 10.0.0.10: another running pen on this machine has this address"
	m.inside("echo vip 10.0.0.10/24 >>/etc/pen/b/pen.conf")
	if out, _ := m.Run(t.Context(), append(m.door(), m.instanceLine("ExecReload", "b"))...); !strings.Contains(out, refusal) {
		t.Errorf("reload of b with the address of a: %s", out)
	}
	s.answers("10.0.0.20:80", "web")

	for _, pid := range []int{b.Guard(), b.Pid} {
		must(t, syscall.Kill(pid, syscall.SIGKILL))
	}
	b.Wait(patience)
	m.inside(m.instanceLine("ExecStopPost", "b"))
	m.hasAddresses("10")
	b = m.launch("b")
	if status, _ := b.Wait(patience); status != 1 || !strings.Contains(b.Log(), refusal) {
		t.Errorf("start of b with the address of a: status %d\n%s", status, b.Log())
	}
	m.inside(m.instanceLine("ExecStopPost", "b"))

	s.answers("10.0.0.10:80", "web")
	if after := rules(); after != before {
		t.Errorf("the rules of a were\n%s\nand are\n%s", before, after)
	}
	poll.Expect(t, patience, func() bool { return regexp.MustCompile(`Deleted .* 10\.0\.0\.20/`).MatchString(monitor.Log()) }, func() string {
		return fmt.Sprintf("ip monitor missed the address of b:\n%s", monitor.Log())
	})
	if log := first.Log(); strings.Contains(log, "by others") || strings.Contains(log, "added again") {
		t.Errorf("a was disturbed:\n%s", log)
	}

	// An address that one has given up is free for the other.
	first.Signal(syscall.SIGTERM)
	first.Wait(patience)
	m.startInstance("b")
	m.hasAddresses("10 20")
}
