//go:build linux

package deploy

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// TestInstalledPagesLinkToInstalledFiles looks at the tree that the packages are made of.
func TestInstalledPagesLinkToInstalledFiles(t *testing.T) {
	root := t.TempDir()
	install := exec.CommandContext(t.Context(), filepath.Join(files, "install.sh"), "install")
	install.Env = append(os.Environ(), "BIN="+rig.Bin(t), "DESTDIR="+root, "PREFIX=/usr")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	docs := filepath.Join(root, "usr/share/doc/pen")
	if _, err := os.Stat(filepath.Join(docs, "docs/recipes.md")); err != nil {
		t.Error(err)
	}
	forOperators := regexp.MustCompile(`^/(README|CHANGELOG|SECURITY|docs/.*)\.md$`)
	link := regexp.MustCompile(`\]\(([^)#]+)[^)]*\)`)
	must(t, filepath.WalkDir(docs, func(page string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(page) != ".md" {
			return err
		}
		if !forOperators.MatchString(strings.TrimPrefix(page, docs)) {
			t.Errorf("%s is installed, but is for developers", strings.TrimPrefix(page, root))
		}
		text, err := os.ReadFile(page)
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			if _, err := os.Stat(filepath.Join(filepath.Dir(page), m[1])); err != nil && !strings.Contains(m[1], "://") {
				t.Errorf("%s links to %s, which is not installed", strings.TrimPrefix(page, root), m[1])
			}
		}
		return err
	}))
}
