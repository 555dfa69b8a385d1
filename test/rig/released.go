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
	"pen/test/tier"
)

// Release is a released version. What it wrote and what it was told keeps working.
type Release struct {
	Version string
	Commit  string
	Level   int // the newest state level that it knows
}

// NewestLevel is the newest state level of this checkout.
const NewestLevel = int(state.NewestLevel)

// The released versions.
var (
	Release100 = Release{Version: "1.0.0", Commit: "ba36e3048ef306422b091543fcd35923d894dc98", Level: 2}
	Release110 = Release{Version: "1.1.0", Commit: "85c966b76d18214f432379db5f243b8fb7bb2d19", Level: 3}
	Release120 = Release{Version: "1.2.0", Commit: "e2186bc161ae7acfa6ceb8c51bbe4063e4652357", Level: 4}
	Release130 = Release{Version: "1.3.0", Commit: "f3ffe2eba47881fadcbbb1f5e884551c99ca1301", Level: 5}
	Release140 = Release{Version: "1.4.0", Commit: "6409db62edf637134e2751dd7347189158450673", Level: 6}
	Release150 = Release{Version: "1.5.0", Commit: "a4a76daf72db3dfcace17c0b44d43e6264e2250a", Level: 7}
	Release160 = Release{Version: "1.6.0", Commit: "b9ff83a4515659f305521ca3d22506b66be6a97d", Level: 8}
	Release170 = Release{Version: "1.7.0", Commit: "feb05262297c0ee331c4581004a71ef313de6c7e", Level: 9}
	Release180 = Release{Version: "1.8.0", Commit: "c3ef5916d7528f076a51a595e2f32377c421597a", Level: 10}
	Release190 = Release{Version: "1.9.0", Commit: "390a465d84a4a2db28a2bcf7422e0f0a1e152eb1", Level: 11}

	// Releases has all of them, the oldest first.
	Releases = []Release{Release100, Release110, Release120, Release130, Release140, Release150, Release160, Release170, Release180}
	// LastRelease is the newest.
	LastRelease = Releases[len(Releases)-1]
)

// EachRelease runs f as a subtest for each release.
func EachRelease(t *testing.T, f func(t *testing.T, r Release)) {
	t.Helper()
	for _, r := range Releases {
		t.Run(r.Version, func(t *testing.T) { f(t, r) })
	}
}

// Name is what the release calls itself in --version and in a cluster: its commit, which from 1.2.0
// on follows its number.
func (r Release) Name() string {
	if r.Level < Release120.Level {
		return r.Commit[:7]
	}
	return r.Version + "+" + r.Commit[:7]
}

// Edit is a text in a file of a release, and what stands there instead.
type Edit struct{ File, Old, New string }

// Variant is a change to the build of a release. The zero value changes nothing.
type Variant struct {
	Edits []Edit
	Tags  string // build tags
}

// releaseBins has the directories that Bin has returned, by the key of their build.
var releaseBins struct {
	sync.Mutex
	dirs map[string]string
}

// Bin returns a directory with the release's pen and penctl, which every user may run.
// They are built from the history of this checkout once, and kept in the user's cache
// directory, below pen-releases. Where the history is cut off the test is skipped, with
// PEN_CI, too: .ci/run fetches it if it can. Only the last tier builds an older release or a variant.
func (r Release) Bin(t testing.TB) string {
	t.Helper()
	return r.VariantBin(t, Variant{})
}

// VariantBin is Bin for a variant of the release.
func (r Release) VariantBin(t testing.TB, v Variant) string {
	t.Helper()
	if r != LastRelease || len(v.Edits) > 0 || v.Tags != "" {
		tier.OnlyLong(t, "needs another build of release "+r.Version)
	}
	if out, err := exec.Command("git", "cat-file", "-e", r.Commit+"^{commit}").CombinedOutput(); err != nil {
		t.Skipf("needs release %s, commit %s, in the history of this checkout (git fetch --unshallow): %v: %s", r.Version, r.Commit[:7], err, out)
	}
	key := fmt.Sprintf("%s-%.8x", r.Version, sha256.Sum256(fmt.Append(nil, r.Commit, v, runtime.Version(), runtime.GOARCH)))
	releaseBins.Lock()
	defer releaseBins.Unlock()
	if dir, ok := releaseBins.dirs[key]; ok {
		return dir
	}
	// A copy, since other users can not enter the cache.
	dir, err := os.MkdirTemp("", "pen-"+r.Version+"-")
	if err == nil {
		err = r.install(dir, key, v)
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
func (r Release) install(dir, key string, v Variant) error {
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
		if err := r.build(built+".new", v); err != nil {
			return err
		}
		if err := os.Rename(built+".new", built); err != nil {
			return err
		}
	}
	return all([]string{"install", filepath.Join(built, "pen"), filepath.Join(built, "penctl"), dir}, []string{"chmod", "755", dir})
}

// build builds pen and penctl into a directory, as the release's Makefile does.
func (r Release) build(dir string, v Variant) error {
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
	for _, e := range v.Edits {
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
		"go", "build", "-C", source, "-trimpath", "-buildvcs=false", "-tags", v.Tags, "-ldflags", "-s -w -X main.version=" + r.Name(),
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

// ChosenBin returns the programs that a test's -pen flag names: a release's version, an absolute
// directory, or "" for those of this checkout.
func ChosenBin(t testing.TB, choice string) string {
	for _, r := range Releases {
		if r.Version == choice {
			return r.Bin(t)
		}
	}
	if choice == "" {
		return Bin(t)
	}
	if _, err := os.Stat(choice + "/pen"); err != nil || choice[0] != '/' {
		t.Fatalf("-pen %s is neither a release nor an absolute directory with a pen", choice)
	}
	return choice
}
