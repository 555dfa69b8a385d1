//go:build unix

package program

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/poll"
)

// script makes a program of a shell's commands.
func script(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "a program") // one argument, whatever is in its name
	if err := os.WriteFile(file, []byte("#!/bin/sh\n"+text+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestProgramGetsWhatIsPassedAndNothingElse(t *testing.T) {
	t.Setenv("PEN_TEST_SECRET", "x")
	var out bytes.Buffer
	file := script(t, `for a; do echo "<$a>"; done; env | grep -v -e ^PWD= -e ^SHLVL= -e ^_= | sort; cat; ls /proc/self/fd | tr '\n' ' '; echo to stderr >&2`)
	if err := Run(t.Context(), &Command{File: file, Args: []string{"a b", "$HOME;"}, Env: []string{"PEN_X=1"}, Output: &out}); err != nil {
		t.Fatal(err)
	}
	want := "<a b>\n<$HOME;>\n" + path + "\nPEN_X=1\n0 1 2 3 to stderr\n" // 3 is the directory
	if got := out.String(); got != want && runtime.GOOS == "linux" {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestProgramIsKilledWithItsGroup(t *testing.T) {
	var out bytes.Buffer
	ctx, cancel := context.WithCancel(t.Context())
	file := script(t, `sleep 600 & echo $! >"$1"; wait`)
	pid := filepath.Join(t.TempDir(), "pid")
	go func() {
		defer cancel()
		poll.Expect(t, 10*time.Second, func() bool {
			b, _ := os.ReadFile(pid)
			return len(b) > 0
		}, "the program names no child")
	}()
	if err := Run(ctx, &Command{File: file, Args: []string{pid}, Output: &out}); err == nil {
		t.Error("no error")
	}
	text, _ := os.ReadFile(pid)
	child, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	poll.Until(t, 10*time.Second, func() bool { return !runs(child) }, fmt.Sprintf("process %d of the program's group goes on", child))
}

// cancelAtOutput ends a context soon after a program says something.
type cancelAtOutput context.CancelFunc

func (cancel cancelAtOutput) Write(b []byte) (int, error) {
	time.AfterFunc(outputDelay/2, cancel)
	return len(b), nil
}

func TestProgramThatLeavesAChildHasEndedWell(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	// The child speaks when the program is gone, until nobody listens.
	file := script(t, `{ while kill -0 $$ 2>&-; do sleep 0.1; done; while echo; do sleep 0.1; done; } &`)
	if err := Run(ctx, &Command{File: file, Output: cancelAtOutput(cancel)}); err != nil {
		t.Error(err)
	}
}

// runs reports whether there is such a process; one that has ended and that nobody waits for
// does not run.
func runs(pid int) bool {
	if stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat"); runtime.GOOS == "linux" {
		return err == nil && !strings.Contains(string(stat), ") Z ")
	}
	return syscall.Kill(pid, 0) == nil
}

func TestProgramThatCannotBeRunOrFails(t *testing.T) {
	var out bytes.Buffer
	err := Run(t.Context(), &Command{File: script(t, "exit 3"), Output: &out})
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 3 {
		t.Errorf("got %v", err)
	}
	dir := t.TempDir()
	if err := Run(t.Context(), &Command{File: dir + "/none", Output: &out}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v", err)
	}
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{dir + "/none": "no such file", dir: "is not a program, but d", file: "may not be run (chmod a+x)"} {
		if err := Check(name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if err := Check("/bin/sh"); err != nil {
		t.Error(err)
	}
}
