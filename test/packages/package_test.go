//go:build linux

package packages

import (
	"bytes"
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/test/lib/rig"
)

// made are packages of two versions, in the folders old and new, built once. PEN_PACKAGES names
// a directory to use instead.
var made struct {
	sync.Once
	dir  string
	took time.Duration // for one version
	err  error
}

// pack makes packages for amd64 in dir.
func pack(dir, version, formats string) error {
	cmd := exec.Command("make", "-s", "-C", "../..", "packages", "VERSION="+version)
	cmd.Env = append(os.Environ(), "OUT="+dir, "FORMATS="+formats, "ARCHES=amd64", "MAINTAINER=pen <pen@example.org>")
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("make packages: %w\n%s", err, text)
	}
	return nil
}

// packages returns the directory with the packages, and lets the test run beside others.
func packages(t *testing.T) string {
	t.Helper()
	rig.Slow(t)
	rig.NeedRoot(t)
	made.Do(func() {
		if made.dir = os.Getenv("PEN_PACKAGES"); made.dir != "" {
			return
		}
		if made.dir, made.err = os.MkdirTemp("", "pen-packages-"); made.err != nil {
			return
		}
		begin := time.Now()
		made.err = pack(filepath.Join(made.dir, "old"), "v1.0.0", "deb rpm apk")
		if made.took = time.Since(begin); made.err == nil {
			made.err = pack(filepath.Join(made.dir, "new"), "v1.0.0-7-g0a1b2c3", "deb")
		}
	})
	must(t, made.err)
	t.Parallel()
	return made.dir
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Errorf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func need(t *testing.T, program string) {
	t.Helper()
	_, err := exec.LookPath(program)
	rig.Need(t, err == nil, program)
}

// All three have the same files, and the deb is as Debian wants it.
func TestContents(t *testing.T) {
	dir := packages(t)
	deb, rpm, apk := filepath.Join(dir, "old/pen_1.0.0_amd64.deb"), filepath.Join(dir, "old/pen-1.0.0-1.x86_64.rpm"), filepath.Join(dir, "old/pen_1.0.0_x86_64.apk")
	need(t, "rpm")
	need(t, "lintian")
	lists := map[string]string{
		deb: run(t, "dpkg-deb", "--contents", deb),
		rpm: run(t, "rpm", "-qplv", rpm),
		apk: run(t, "tar", "-tvzf", apk),
	}
	for _, file := range []string{
		"usr/bin/pen", "usr/bin/penctl", "usr/bin/penlog", "usr/bin/penlogd", "usr/bin/mergelogs",
		"usr/lib/systemd/system/pen.service", "usr/lib/systemd/system/pen@.service", "usr/lib/sysusers.d/pen.conf", "etc/logrotate.d/pen",
		"usr/share/man/man1/pen.1.gz", "usr/share/man/man5/pen.conf.5.gz", "usr/share/doc/pen/copyright",
		"usr/share/pen/routing/bgp-session", "usr/share/pen/fail2ban/filter.d/pen.conf", "usr/share/pen/fail2ban/action.d/pen.conf",
		"usr/share/pen/survive.conf", "usr/share/pen/cloud/hetzner", "usr/share/pen/cloud/hetzner.env", "usr/share/pen/cloud/aws", "usr/share/pen/cloud/aws.env",
		"usr/share/doc/pen/examples/three.conf", "usr/share/doc/pen/examples/alerts.yml", "usr/share/bash-completion/completions/penctl",
	} {
		for name, list := range lists {
			if !strings.Contains(list, file+"\n") {
				t.Errorf("no %s in %s", file, name)
			}
			if strings.Contains(list, "etc/pen") {
				t.Errorf("%s brings a configuration", name)
			}
		}
	}
	if scripts := run(t, "rpm", "-qp", "--scripts", rpm); strings.Count(scripts, "scriptlet") != 3 {
		t.Errorf("scripts of the rpm: %s", scripts)
	}
	for _, script := range []string{".post-install", ".post-upgrade", ".pre-deinstall", ".post-deinstall"} {
		if !strings.Contains(lists[apk], " "+script+"\n") {
			t.Errorf("no %s in the apk", script)
		}
	}
	if out := run(t, "lintian", "--allow-root", "--fail-on", "error,warning", deb); out != "" {
		t.Errorf("lintian:\n%s", out)
	}
}

func TestSameBytes(t *testing.T) {
	dir := packages(t)
	again := t.TempDir()
	other := rig.WriteFile(t, again, "other.deb", "")
	must(t, pack(again, "v1.0.0", "deb rpm apk"))
	if _, err := os.Stat(other); err != nil {
		t.Errorf("what was in the directory is gone: %v", err)
	}
	files, err := filepath.Glob(filepath.Join(dir, "old/*"))
	must(t, err)
	if len(files) != 3 {
		t.Errorf("got %q, want three packages", files)
	}
	for _, file := range files {
		a, err := os.ReadFile(file)
		must(t, err)
		b, err := os.ReadFile(filepath.Join(again, filepath.Base(file)))
		must(t, err)
		if !bytes.Equal(a, b) {
			t.Errorf("%s differs when it is made again", filepath.Base(file))
		}
	}
}

// A later commit is an upgrade to the package manager.
func TestVersionsSortAsCommits(t *testing.T) {
	need(t, "dpkg")
	before := "0.35~20261226.230000.85c966b7" // the package of 1.1.0, which came after the classic 0.34.1
	for _, c := range []struct{ described, apk string }{
		{"v1.2.0-rc1", "1.2.0_rc1"},
		{"v1.2.0-rc1-5-g0a1b2c3", "1.2.0_rc1_p5"},
		{"v1.2.0-rc.2", "1.2.0_rc2"},
		{"v1.2.0", "1.2.0"},
		{"v1.2.0-dirty", "1.2.0_p0"},
		{"v1.2.0-5-g0a1b2c3", "1.2.0_p5"},
		{"v1.2.0-12-g0a1b2c3-dirty", "1.2.0_p12"},
		{"1.2.0+0a1b2c3", "1.2.0_p20260102_p030405"},
		{"1.2.0+0a1b2c3.dirty", "1.2.0_p20260102_p030405"},
		{"1.2.1", "1.2.1"},
	} {
		deb, apk, _ := strings.Cut(strings.TrimSpace(run(t, "../../deploy/package/version.sh", c.described, "20260102.030405")), " ")
		if apk != c.apk {
			t.Errorf("%s for apk: got %s, want %s", c.described, apk, c.apk)
		}
		run(t, "dpkg", "--compare-versions", before, "lt", deb)
		before = deb
	}
}

// Go's TLS and HTTP code becomes part of pen, so the machine's own Go must not build what we ship.
func TestBuiltWithTheToolchain(t *testing.T) {
	deb, root := filepath.Join(packages(t), "old/pen_1.0.0_amd64.deb"), t.TempDir()
	run(t, "dpkg-deb", "-x", deb, root)
	info, err := buildinfo.ReadFile(filepath.Join(root, "usr/bin/pen"))
	must(t, err)
	mod, err := os.ReadFile("../../go.mod")
	must(t, err)
	if !strings.Contains(string(mod), "\ntoolchain "+info.GoVersion+"\n") {
		t.Errorf("pen is built with %s, want the toolchain of go.mod", info.GoVersion)
	}
}
