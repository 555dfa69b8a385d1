//go:build linux

package deploy

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// TestInstallFromAClone does what the page about the installation says, as somebody who has
// only the address of the repository, and uses the result elsewhere.
func TestInstallFromAClone(t *testing.T) {
	// Not parallel: a compiler would cost the clusters of other tests their leases.
	_, err := os.Stat("../../.git")
	rig.Need(t, err == nil, "a checkout by git")
	root, err := filepath.Abs("../..")
	must(t, err)
	dir := t.TempDir()
	clone, prefix, elsewhere := filepath.Join(dir, "clone"), filepath.Join(dir, "prefix"), t.TempDir()
	run := func(in, name string, args ...string) string {
		t.Helper()
		cmd := exec.Command(name, args...)
		cmd.Dir = in
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
		return string(out)
	}
	run(dir, "git", "-c", "safe.directory=*", "clone", "-q", "--depth", "1", "file://"+root, clone)
	if testing.Short() { // saves linking them again
		must(t, os.CopyFS(filepath.Join(clone, "bin"), os.DirFS(rig.Bin(t))))
	} else {
		rig.Long(t, rig.MakesLoad)
	}
	run(clone, "make", "-s", "install", "PREFIX="+prefix)
	if err := os.Rename(clone, clone+".gone"); err != nil {
		t.Fatal(err)
	}

	block := rig.NewBlock(t)
	rig.NewBackend(t, "one", block.Addr(11, rig.ListenPort))
	rig.WriteFile(t, elsewhere, "pen.conf", "listen "+block.Listen()+"\nserver 0 address "+block.Host(11)+" port "+strconv.Itoa(rig.ListenPort)+"\n")
	rig.Start(t, elsewhere, filepath.Join(prefix, "bin/pen"), "-f", "-F", "pen.conf")
	var got string
	var fetchErr error
	poll.Expect(t, rig.Patience, func() bool {
		got, fetchErr = rig.Fetch("", block.Listen())
		return fetchErr == nil && got == "one"
	}, func() string { return fmt.Sprintf("a client got %q, %v", got, fetchErr) })
	for _, page := range []string{"pen", "pen.conf", "penctl", "penlogd"} {
		if _, err := exec.LookPath("man"); err == nil {
			run(elsewhere, "man", "-M", filepath.Join(prefix, "share/man"), "-w", page)
		}
	}
	completion := run(elsewhere, "bash", "-c", ". "+filepath.Join(prefix, "share/bash-completion/completions/pen")+" && complete -p pen penctl")
	if strings.Count(completion, "complete") != 2 {
		t.Errorf("completions: %q", completion)
	}
	unit, err := os.ReadFile(filepath.Join(prefix, "lib/systemd/system/pen.service"))
	if err != nil || !strings.Contains(string(unit), "\nExecStart="+prefix+"/bin/pen ") || strings.Contains(string(unit), "/usr/local") {
		t.Errorf("unit: %v\n%s", err, unit)
	}

	run(clone+".gone", "make", "-s", "uninstall", "PREFIX="+prefix)
	_ = filepath.WalkDir(prefix, func(path string, d fs.DirEntry, _ error) error {
		if !d.IsDir() || d.Name() == "pen" {
			t.Errorf("left after uninstall: %s", path)
		}
		return nil
	})
}
