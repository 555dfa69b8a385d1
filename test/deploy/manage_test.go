//go:build linux

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
)

// manual is the pages that tell what to type on the machines of a cluster. TestDailyOperations
// covers two more.
func manual(t testing.TB) string {
	t.Helper()
	var all []byte
	for _, page := range []string{"install.md", "cluster.md", "upgrading.md", "migration.md"} {
		text, err := os.ReadFile(filepath.Join("../../docs", page))
		must(t, err)
		all = append(all, text...)
	}
	return string(all)
}

// migration is the page with the configurations of other programs beside ours.
func migration(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile("../../docs/migration.md")
	must(t, err)
	return string(text)
}

// blocks are what stands between fences of a kind in a page.
func blocks(t testing.TB, page, kind string) (all []string) {
	t.Helper()
	for _, m := range regexp.MustCompile("(?ms)^```"+kind+"\n(.*?)^```$").FindAllStringSubmatch(page, -1) {
		all = append(all, m[1])
	}
	if all == nil {
		t.Fatalf("no page has a block of %s", kind)
	}
	return all
}

// What an operator is told to type has been typed here.
func TestEveryCommandIsTried(t *testing.T) {
	var tests []byte
	for _, name := range []string{"manage_test.go", "release_test.go", "first_start_test.go", "../packages/life_test.go", "../packages/instances_test.go"} {
		text, err := os.ReadFile(name)
		must(t, err)
		tests = append(tests, text...)
	}
	for line := range strings.SplitSeq(strings.Join(blocks(t, manual(t), "sh"), ""), "\n") {
		if line = strings.TrimSuffix(line, " &&"); strings.HasPrefix(line, "pen") && !strings.Contains(string(tests), line+"\"") {
			t.Errorf("%q is tried by nothing", line)
		}
	}
	for _, file := range regexp.MustCompile("`([a-z]+/?[a-z]*\\.(?:conf|service|yaml))`").FindAllStringSubmatch(manual(t), -1) {
		name := strings.TrimPrefix(file[1], "deploy/")
		_, err := os.Stat(filepath.Join(files, name))
		_, sample := os.Stat(filepath.Join(files, "examples", name))
		if err != nil && sample != nil && name != "pen.conf" && name != "site.conf" && !strings.HasPrefix(name, "etc/") {
			t.Error(err)
		}
	}
}

// types runs a line of the shell on this machine, and returns its output.
func (m *machine) types(line string) string {
	m.site.t.Helper()
	out, err := m.tries(line)
	if err != nil {
		m.site.t.Errorf("%s: %s: %v", m.Name, line, err)
	}
	return out
}

// tries is types for a line that may fail.
func (m *machine) tries(line string) (string, error) {
	shell := fmt.Sprintf("export PATH=%s:$PATH PENCTL=%s; %s", m.site.bin, m.at("run/ctl"), strings.Join(m.here(line), " "))
	return m.Run(m.site.t.Context(), "sh", "-c", shell)
}

// stop is systemctl stop.
func (m *machine) stop() {
	m.site.t.Helper()
	m.pen.Signal(syscall.SIGTERM)
	if status, ended := m.pen.Wait(patience); !ended || status != 0 {
		m.site.t.Errorf("%s: status %d, ended %v", m.Name, status, ended)
	}
}

func (m *machine) kill() {
	m.pen.Signal(syscall.SIGKILL)
	m.pen.Wait(patience)
}

func TestManagingACluster(t *testing.T) {
	s := newSite(t, 3, "three.conf", readUnit(t, "pen.service"))
	a := s.nodes[0]
	a.types("pen --genkey > /etc/pen/cluster.key")
	key, err := os.ReadFile(a.at("etc/cluster.key"))
	must(t, err)
	for _, m := range s.nodes {
		must(t, os.WriteFile(m.at("etc/cluster.key"), key, 0o640))
		must(t, os.Chmod(m.at("etc/cluster.key"), 0o640)) // pen has closed it to the group
		m.types("pen --check -F /etc/pen/pen.conf")
	}
	s.startAll()
	s.answers(address, "web")
	s.reads(a)
	s.changes(a)
	s.keeps(a)
	s.moves(a)
	s.upgrades()
	s.replaces(s.nodes[2])
	s.recovers()
}

func (s *site) reads(m *machine) {
	t := s.t
	t.Helper()
	for line, want := range map[string]string{
		"penctl cluster":      "ELIGIBLE",
		"penctl cluster json": `"quorum": true`,
		"penctl services":     "default",
		"penctl servers":      "10.0.1.3",
		"penctl counters":     "cluster_moves",
	} {
		if out := m.types(line); !strings.Contains(out, want) {
			t.Errorf("%s: no %q in %q", line, want, out)
		}
	}
}

func (s *site) changes(a *machine) {
	t := s.t
	t.Helper()
	text, err := os.ReadFile(a.at("etc/pen.conf"))
	must(t, err)
	changed := strings.Replace(string(text), "10.0.1.3:80", "10.0.1.3:80 max 77", 1)
	must(t, os.WriteFile(a.at("etc/pen.conf"), []byte(changed), 0o644))
	a.types("pen --check -F /etc/pen/pen.conf")
	a.types("penctl reload")
	for _, m := range s.others(a) {
		m.says("max 77", "servers")
		m.says("DIFFERS", "cluster")
		must(t, os.WriteFile(m.at("etc/pen.conf"), []byte(changed), 0o644))
		m.types("penctl reload")
	}
	for _, m := range s.nodes {
		m.until("same", func() (string, error) {
			out, err := m.ask("cluster")
			return strings.ReplaceAll(out, "DIFFERS", "differs, not the "), err
		})
	}
	must(t, os.WriteFile(a.at("etc/pen.conf"), []byte("lissen 80\n"), 0o644))
	if out, err := a.ask("reload"); err == nil || !strings.Contains(out, "lissen") {
		t.Errorf("a reload with a mistake: %q, %v", out, err)
	}
	must(t, os.WriteFile(a.at("etc/pen.conf"), []byte(changed), 0o644))

	a.types("penctl server 1 disable")
	if out := a.types("penctl servers"); !strings.Contains(out, "state out") {
		t.Errorf("server 1 is taken out, and servers says\n%s", out)
	}
	s.nodes[1].says("state out", "servers")
	a.types("penctl server 1 enable")
	a.types("penctl write /var/lib/pen/saved.conf")
	if saved, err := os.ReadFile(a.at("state/saved.conf")); err != nil || !strings.Contains(string(saved), "max 77") {
		t.Errorf("saved: %s, %v", saved, err)
	}
}

// keeps brings back what was there before a mistake.
func (s *site) keeps(a *machine) {
	t := s.t
	t.Helper()
	if out := a.types("penctl cluster diff"); out != "no difference\n" {
		t.Errorf("diff: %s", out)
	}
	if _, err := a.ask("server 2 max 66"); err != nil {
		t.Error(err)
	}
	for _, line := range []string{"penctl cluster revert check", "penctl cluster revert"} {
		if out := a.types(line); !strings.HasPrefix(out, "- server 2 ") || !strings.Contains(out, " max 66 ") {
			t.Errorf("%s: %s", line, out)
		}
	}
	a.says(fmt.Sprintf("state level %d\n", rig.NewestLevel), "cluster")
	if out := a.types("penctl cluster level"); !strings.Contains(out, fmt.Sprint(rig.NewestLevel)) {
		t.Errorf("level: %s", out)
	}
	a.types("penctl cluster backup /var/lib/pen/shop.backup clients")
	if info, err := os.Stat(a.at("state/shop.backup")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("backup: %v, %v", info, err)
	}
	if _, err := a.ask("no server 2"); err != nil {
		t.Error(err)
	}
	if out := a.types("penctl cluster restore /var/lib/pen/shop.backup"); !strings.Contains(out, "settings changed") {
		t.Errorf("restore: %s", out)
	}
	if out := a.types("penctl cluster log"); !strings.Contains(out, "no server 2\n") || !strings.Contains(out, " restore of ") {
		t.Errorf("log: %s", out)
	}
	if out := a.types("penctl cluster diff"); out != "no difference\n" {
		t.Errorf("diff after the restore: %s", out)
	}
	if out := a.types("penctl cluster rehearse check"); !strings.Contains(out, "nothing was done\n") {
		t.Errorf("rehearse check: %s", out)
	}
	if out := a.types("penctl cluster rehearse"); strings.Count(out, " ms without an answer, ") != 2 {
		t.Errorf("rehearse: %s", out)
	}
	s.well()
}

func (s *site) moves(a *machine) {
	t := s.t
	t.Helper()
	before := s.holder(s.nodes...)
	a.types("penctl cluster transfer")
	s.holder(s.others(before)...)
	s.well()
	a.types("penctl cluster transfer 10.0.0.12")
	s.holder(s.nodes[1])
	s.well()
	a.types("penctl cluster drain 10.0.0.11")
	a.says("drained", "cluster")
	a.types("penctl cluster undrain 10.0.0.11")
	s.well()
	s.answers(address, "web")
}

// well waits until all nodes could take the address, in the eyes of each.
func (s *site) well() {
	s.t.Helper()
	for _, m := range s.nodes {
		m.says(fmt.Sprintf("quorum, %d of %[1]d alive", len(s.nodes)), "cluster")
		m.until("0 not ready", func() (string, error) {
			out, err := m.ask("cluster")
			return fmt.Sprintf("%d not ready: %s", unready(out), out), err
		})
	}
}

// unready counts the members that could not take the address. What a node was
// before it lost its disk is no member.
func unready(table string) (n int) {
	for line := range strings.Lines(table) {
		if strings.Contains(line, " no: ") && !strings.Contains(line, " absent ") {
			n++
		}
	}
	return n
}

func (s *site) upgrades() {
	t := s.t
	t.Helper()
	last := s.holder(s.nodes...)
	must(t, os.Chmod(last.at("etc/cluster.key"), 0))
	out, err := last.tries("penctl upgrade")
	if got := fmt.Sprint(out, err); !strings.Contains(got, "permission denied") || !strings.Contains(got, "this node goes on") {
		t.Fatalf("upgrade with a key that the service can not read: %s", got)
	}
	must(t, os.Chmod(last.at("etc/cluster.key"), 0o640))
	for _, m := range append(s.others(last), last) {
		m.types("penctl cluster")
		m.stop()
		s.answers(address, "web")
		m.start()
		s.well()
	}
	if last.holds() {
		t.Errorf("%s holds the address again without being asked", last.Name)
	}
	s.nodes[0].says("max 77", "servers")
}

func (s *site) replaces(m *machine) {
	t := s.t
	t.Helper()
	m.stop()
	must(t, os.RemoveAll(m.at("state/cluster")))
	m.start()
	s.well()
	m.says("max 77", "servers")
	s.answers(address, "web")
}

// recovers loses two nodes for good, of which one turns up again.
func (s *site) recovers() {
	t := s.t
	t.Helper()
	a, b, c := s.nodes[0], s.nodes[1], s.nodes[2]
	b.kill()
	c.kill()
	a.says("no quorum, 1 of 3 alive", "cluster")
	a.types("penctl cluster")
	if out, err := a.ask("cluster", "recover"); err == nil || !strings.Contains(out, "cluster recover shop") {
		t.Errorf("recover without a name: %q, %v", out, err)
	}
	a.types("penctl cluster recover shop")
	a.says("quorum, 1 of 1 alive", "cluster")
	s.answers(address, "web")
	a.says("max 77", "servers")

	must(t, os.RemoveAll(b.at("state/cluster"))) // another machine
	b.start()
	b.says("quorum, 2 of 2 alive", "cluster")
	b.says("max 77", "servers")

	c.start() // it is of before
	a.says("it is from before the cluster was recovered", "cluster")
	c.says("the cluster was recovered without this node", "cluster")
	c.stop()
	must(t, os.RemoveAll(c.at("state/cluster")))
	c.start()
	s.well()
	c.says("max 77", "servers")

	a.types("penctl cluster remove 10.0.0.13")
	a.says("quorum, 2 of 2 alive", "cluster")
	c.says("removed by", "cluster")
	c.stop()
	c.start()
	s.well()
}

// The two configurations of the manual do the same, and one takes over from the other.
func TestComingFromKeepalivedAndHaproxy(t *testing.T) {
	for _, p := range []string{"/usr/sbin/keepalived", "/usr/sbin/haproxy"} {
		_, err := os.Stat(p)
		rig.Need(t, err == nil, p)
	}
	s := newSite(t, 2, "two.conf", readUnit(t, "pen.service"))
	var before []*lab.Process
	for _, m := range s.nodes {
		before = append(before, m.startPair()...)
	}
	s.answers(address, "web")
	const translate = "pen --import /etc/haproxy/haproxy.cfg /etc/keepalived/keepalived.conf --stored-config --output /etc/pen"
	for _, m := range s.nodes {
		must(t, os.Remove(m.at("etc/pen.conf")))
		line := strings.NewReplacer("/etc/haproxy/haproxy.cfg", m.at("haproxy.conf"), "/etc/keepalived/keepalived.conf", m.at("keepalived.conf"), "/etc/pen", m.at("etc")).Replace(translate)
		if out, err := m.Run(t.Context(), "sh", "-c", "PATH="+s.bin+":$PATH; "+line+" || [ $? = 1 ]"); err != nil { // 1: it warns
			t.Errorf("%s: %v\n%s", translate, err, out)
		}
	}
	for _, p := range before {
		p.Signal(syscall.SIGTERM)
		if _, ended := p.Wait(patience); !ended {
			t.Fatalf("%d does not end: %s", p.Pid, p.Log())
		}
	}
	s.startAll()
	a := s.nodes[0]
	a.types("penctl apply /etc/pen/site.conf")
	s.answers(address, "web")

	// The text that upgrading.md saves is the one that was applied.
	a.types("penctl revisions show > /etc/pen/site.conf")
	a.says("no difference", "apply", a.at("etc/site.conf"))
	a.types("cd " + s.Dir + "; penctl revisions show > site.conf")
	a.types("cd " + s.Dir + "; pen --check --offline -F site.conf")
}

// startPair starts what was there before.
func (m *machine) startPair() (all []*lab.Process) {
	m.site.t.Helper()
	for kind, argv := range map[string][]string{
		"haproxy":    {"/usr/sbin/haproxy", "-db", "-L", m.Name, "-f"},
		"keepalived": {"/usr/sbin/keepalived", "-n", "-l", "--vrrp", "-p", m.at("keepalived.pid"), "-r", m.at("vrrp.pid"), "-f"},
	} {
		file := m.at(kind + ".conf")
		must(m.site.t, os.WriteFile(file, []byte(blocks(m.site.t, migration(m.site.t), kind)[0]), 0o644))
		p, err := m.Start(append(argv, file)...)
		must(m.site.t, err)
		all = append(all, p)
	}
	return all
}

// A classic command line is understood, and its file has the same settings.
func TestComingFromPen(t *testing.T) {
	s := newSite(t, 1, "one.conf", readUnit(t, "pen.service"))
	m := s.nodes[0]
	classic := strings.Fields(blocks(t, migration(t), "classic")[0])
	out, err := m.Run(t.Context(), append([]string{filepath.Join(s.bin, classic[0]), "--check"}, strings.Fields(strings.ReplaceAll(strings.Join(classic[1:], " "), "-u pen", "-u nobody"))...)...)
	if err != nil {
		t.Errorf("classic: %s, %v", out, err)
	}
	must(t, os.WriteFile(m.at("etc/pen.conf"), []byte(blocks(t, migration(t), "pen")[0]), 0o644))
	s.checked(m)
	m.types("pen --check --offline -F " + rig.WriteFile(t, m.Dir, "site.conf", blocks(t, migration(t), "pen")[2]))
}
