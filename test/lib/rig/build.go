//go:build linux

package rig

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"sync"
	"testing"

	"pen/test/lib/tier"
)

// Where Debian keeps the original. Its files are never looked for on PATH: ours
// have the same names.
const (
	OriginalPen    = "/usr/bin/pen"
	OriginalPenctl = "/usr/bin/penctl"
)

var build struct {
	once sync.Once
	dir  string
	err  error
}

// Bin returns the directory with our commands, built from this checkout
// once for each test binary. PEN_BIN names a directory to use instead.
func Bin(t testing.TB) string {
	t.Helper()
	build.once.Do(func() { build.dir, build.err = buildCommands() })
	if build.err != nil {
		t.Fatalf("build the commands: %v", build.err)
	}
	return build.dir
}

func buildCommands() (string, error) {
	if dir := os.Getenv("PEN_BIN"); dir != "" {
		return filepath.Abs(dir)
	}
	dir, err := os.MkdirTemp("", "pen-bin-")
	if err != nil {
		return "", err
	}
	// Readable by every user: the jail and -u tests run it as nobody.
	if err := os.Chmod(dir, 0o755); err != nil {
		return "", err
	}
	return dir, Build(dir)
}

// Build builds our commands into a directory, with more arguments for go build.
func Build(dir string, more ...string) error {
	args := append([]string{"build", "-trimpath", "-o", dir}, more...)
	cmd := exec.Command("go", append(args, "pen/cmd/...")...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

// Pen returns the path of our pen.
func Pen(t testing.TB) string { return filepath.Join(Bin(t), "pen") }

// Penctl returns the path of our penctl.
func Penctl(t testing.TB) string { return filepath.Join(Bin(t), "penctl") }

// Main runs the tests and removes what Bin has built. TestMain calls it. More
// tests run side by side than there are processors: they wait most of the time.
func Main(m *testing.M) int {
	flag.Parse()
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		flag.Set("test.parallel", "4")
	}
	// A script's background job ignores SIGINT, and children inherit that. A handler they do not.
	if signal.Ignored(os.Interrupt) {
		signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	}
	code := m.Run()
	for _, dir := range releaseBins.dirs {
		os.RemoveAll(dir)
	}
	if build.dir != "" && os.Getenv("PEN_BIN") == "" {
		os.RemoveAll(build.dir)
	}
	return code
}

// Need is [tier.Need].
func Need(t testing.TB, ok bool, what string) {
	t.Helper()
	tier.Need(t, ok, what)
}

// NeedRoot is [tier.NeedRoot].
func NeedRoot(t testing.TB) {
	t.Helper()
	tier.NeedRoot(t)
}

// NeedOriginal skips the test where the original pen is not installed.
func NeedOriginal(t testing.TB) {
	t.Helper()
	Need(t, HasOriginal(), "Debian's pen (apt-get install pen)")
}

// HasOriginal reports whether the original pen is installed.
func HasOriginal() bool {
	_, err1 := os.Stat(OriginalPen)
	_, err2 := os.Stat(OriginalPenctl)
	return err1 == nil && err2 == nil
}
