//go:build linux

package rig

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"pen/state"
	"pen/test/lib/tier"
)

// Release is a released version.
type Release struct {
	Version string
	Commit  string
	Level   int // the newest state level that it knows
}

// NewestLevel is the newest state level of this checkout.
const NewestLevel = int(state.NewestLevel)

// LastRelease is the only release that tests build. Earlier ones are present as stored samples.
var LastRelease = Release{Version: "2.0.0", Commit: "55b195128bf498e34444a6785f5b746e25cbd84c", Level: 12}

// Name is what the release calls itself in --version and in a cluster.
func (r Release) Name() string { return r.Version + "+" + r.Commit[:7] }

// Edit is a text in a file of a release, and what stands there instead.
type Edit struct{ File, Old, New string }

// releaseBins has the directories that Bin has returned, by the key of their build.
var releaseBins struct {
	sync.Mutex
	dirs map[string]string
}

// Bin returns a directory with the release's pen and penctl, which every user may run.
// They are built from the history of this checkout once, and kept in the user's cache
// directory, below pen-releases. Where the history is cut off the test is skipped, with
// PEN_CI, too: .ci/run fetches it if it can.
// Edits change the source before the build. Only the last tier makes such a build.
func (r Release) Bin(t testing.TB, edits ...Edit) string {
	t.Helper()
	if len(edits) > 0 {
		tier.OnlyLong(t, "needs another build of release "+r.Version)
	}
	if out, err := exec.Command("git", "cat-file", "-e", r.Commit+"^{commit}").CombinedOutput(); err != nil {
		t.Skipf("needs release %s, commit %s, in the history of this checkout (git fetch --unshallow): %v: %s", r.Version, r.Commit[:7], err, out)
	}
	key := fmt.Sprintf("%s-%.8x", r.Version, sha256.Sum256(fmt.Append(nil, r.Commit, edits, runtime.Version(), runtime.GOARCH)))
	releaseBins.Lock()
	defer releaseBins.Unlock()
	if dir, ok := releaseBins.dirs[key]; ok {
		return dir
	}
	// A copy, since other users can not enter the cache.
	dir, err := os.MkdirTemp("", "pen-"+r.Version+"-")
	if err == nil {
		err = r.install(dir, key, edits)
	}
	if err != nil {
		os.RemoveAll(dir)
		t.Fatalf("build release %s: %v", r.Version, err)
	}
	if releaseBins.dirs == nil {
		releaseBins.dirs = map[string]string{}
	}
	releaseBins.dirs[key] = dir
	return dir
}

// install copies the programs from the cache to dir, and builds them first if they are not there.
func (r Release) install(dir, key string, edits []Edit) error {
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	cache = filepath.Join(cache, "pen-releases")
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return err
	}
	built := filepath.Join(cache, key)
	// The tests of several packages run at once. One builds, the others wait for it.
	lock, err := os.Create(built + ".lock")
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	if _, err := os.Stat(built); err != nil {
		if err := r.build(built+".new", edits); err != nil {
			return err
		}
		if err := os.Rename(built+".new", built); err != nil {
			return err
		}
	}
	return all([]string{"install", filepath.Join(built, "pen"), filepath.Join(built, "penctl"), dir}, []string{"chmod", "755", dir})
}

// build builds pen and penctl into a directory, as the release's Makefile does.
func (r Release) build(dir string, edits []Edit) error {
	source, err := os.MkdirTemp("", "pen-source-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(source)
	archive := filepath.Join(source, "released.tar")
	// From the top: an archive made in a folder has that folder alone.
	top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		return fmt.Errorf("find the top of this checkout: %w", err)
	}
	err = all([]string{"git", "-C", strings.TrimSpace(string(top)), "archive", "-o", archive, r.Commit}, []string{"tar", "-xf", archive, "-C", source})
	if err != nil {
		return err
	}
	for _, e := range edits {
		path := filepath.Join(source, e.File)
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if strings.Count(string(text), e.Old) != 1 {
			return fmt.Errorf("%s does not have %q once", e.File, e.Old)
		}
		if err := os.WriteFile(path, []byte(strings.Replace(string(text), e.Old, e.New, 1)), 0o644); err != nil {
			return err
		}
	}
	return all([]string{
		"go", "build", "-C", source, "-trimpath", "-buildvcs=false", "-ldflags", "-s -w -X main.version=" + r.Name(),
		"-o", dir + "/", "./cmd/pen", "./cmd/penctl",
	})
}

// all runs programs, one after the other.
func all(lines ...[]string) error {
	for _, argv := range lines {
		cmd := exec.Command(argv[0], argv[1:]...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", strings.Join(argv, " "), err, out)
		}
	}
	return nil
}

// ChosenBin returns the programs that a test's -pen flag names: the last release's version, an
// absolute directory, or "" for those of this checkout.
func ChosenBin(t testing.TB, choice string) string {
	if choice == LastRelease.Version {
		return LastRelease.Bin(t)
	}
	if choice == "" {
		return Bin(t)
	}
	if _, err := os.Stat(choice + "/pen"); err != nil || choice[0] != '/' {
		t.Fatalf("-pen %s is neither %s nor an absolute directory with a pen", choice, LastRelease.Version)
	}
	return choice
}
