//go:build unix

package notify

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/tier"
)

// safeBuffer is a log that is read while it is written.
type safeBuffer struct {
	mu  sync.Mutex // guards buf
	buf bytes.Buffer
}

func (b *safeBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *safeBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// notifying runs a notifier of a script until stop is called, in a directory
// where the script can write; DIR in it stands for that.
func notifying(t *testing.T, script string, adjust func(*Program)) (n *Program, dir string, log *safeBuffer, stop func()) {
	t.Helper()
	dir, log = t.TempDir(), &safeBuffer{}
	file := filepath.Join(dir, "notify me") // one argument, whatever is in its name
	script = "#!/bin/sh\n" + strings.ReplaceAll(script, "DIR", dir) + "\n"
	if err := os.WriteFile(file, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	n = New(file, "shop", "10.0.0.11", slog.New(slog.NewTextHandler(log, nil)))
	if adjust != nil {
		adjust(n)
	}
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		end()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return n, dir, log, stop
}

// logged waits for words in the log.
func logged(t *testing.T, log *safeBuffer, words ...string) string {
	t.Helper()
	var text string
	poll.Until(t, 20*time.Second, func() bool {
		text = log.String()
		return !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(text, w) })
	}, func() string { return fmt.Sprintf("not all of %q in the log:\n%s", words, text) })
	return text
}

func TestNotifyProgramGetsItsArgumentsAndNothingElse(t *testing.T) {
	t.Setenv("PEN_TEST_SECRET", "x")
	// A descriptor as a careless parent leaves it.
	fd, err := syscall.Open(os.DevNull, syscall.O_RDONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(fd)
	n, dir, log, _ := notifying(t, `
		for a; do echo "arg $a"; done >'DIR/out'
		env | grep -v -e ^PWD= -e ^SHLVL= -e ^_= | sort >>'DIR/out'
		echo "stdin <$(cat)>" >>'DIR/out'
		ls /proc/self/fd >'DIR/fds' 2>&1
		echo "to the log"; echo "and this" >&2`, nil)
	n.queue(Change{State: "holder", Term: 1 << 63})
	logged(t, log, `msg="notify program says" state=holder line="to the log"`, `line="and this"`, "msg=notified", "term=9223372036854775808")
	got, _ := os.ReadFile(filepath.Join(dir, "out"))
	want := "arg holder\narg shop\narg 9223372036854775808\n" +
		"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\nPEN_CLUSTER=shop\nPEN_NODE=10.0.0.11\nPEN_STATE=holder\nPEN_TERM=9223372036854775808\nstdin <>\n"
	if string(got) != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if fds, _ := os.ReadFile(filepath.Join(dir, "fds")); runtime.GOOS == "linux" && string(fds) != "0\n1\n2\n3\n" { // 3 is the directory
		t.Errorf("descriptors %q", fds)
	}
}

func TestNotifyOneAfterTheOtherAndOnlyTheNewest(t *testing.T) {
	n, dir, log, stop := notifying(t, `echo "begin $1 $3" >>'DIR/out'; [ "$3" != 1 ] || read x <'DIR/gate'; echo "end $3" >>'DIR/out'; echo "done $3"`, nil)
	gate := filepath.Join(dir, "gate")
	if err := syscall.Mkfifo(gate, 0o600); err != nil {
		t.Fatal(err)
	}
	n.queue(Change{State: "holder", Term: 1})
	waitForFile(t, filepath.Join(dir, "out"))
	n.queue(Change{State: "standby", Term: 2})
	n.queue(Change{State: "fault", Term: 3})
	n.queue(Change{State: "standby", Term: 4})
	open, err := os.OpenFile(gate, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	open.Close()
	logged(t, log, `"done 4"`)
	// What is told at the very end is run too.
	n.queue(Change{State: "fault", Term: 5})
	stop()
	got, _ := os.ReadFile(filepath.Join(dir, "out"))
	if want := "begin holder 1\nend 1\nbegin standby 4\nend 4\nbegin fault 5\nend 5\n"; string(got) != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestNotifyProgramThatDoesNotEnd(t *testing.T) {
	const script = `sleep 600 & echo $! >'DIR/pid'; echo begun; wait`
	killed := func(t *testing.T, dir string) {
		t.Helper()
		text, _ := os.ReadFile(filepath.Join(dir, "pid"))
		pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err != nil {
			t.Fatal(err)
		}
		poll.Until(t, 10*time.Second, func() bool { return !running(pid) }, fmt.Sprintf("process %d of the program's group goes on", pid))
	}
	t.Run("is killed with its group", func(t *testing.T) {
		n, dir, log, _ := notifying(t, script, func(n *Program) { n.limit = 500 * time.Millisecond })
		n.queue(Change{State: "holder", Term: 1})
		logged(t, log, "level=ERROR", "ran for too long", "term=1")
		killed(t, dir)
		n.queue(Change{State: "standby", Term: 2})
		logged(t, log, "term=2")
	})
	t.Run("does not keep the process", func(t *testing.T) {
		n, dir, log, stop := notifying(t, script, func(n *Program) { n.last = 50 * time.Millisecond })
		n.queue(Change{State: "holder", Term: 1})
		logged(t, log, "line=begun") // the file is there before the number is in it
		stop()
		logged(t, log, "ran for too long")
		killed(t, dir)
	})
	t.Run("may leave something behind", func(t *testing.T) {
		n, dir, log, _ := notifying(t, `sleep 600 & echo $! >'DIR/pid'`, nil)
		n.queue(Change{State: "holder", Term: 1})
		logged(t, log, "msg=notified")
		text, _ := os.ReadFile(filepath.Join(dir, "pid"))
		pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		if !running(pid) {
			t.Error("it was killed")
		}
		syscall.Kill(pid, syscall.SIGKILL)
	})
}

// running reports whether there is such a process; one that has ended and that
// nobody waits for does not run.
func running(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if runtime.GOOS == "linux" {
		return err == nil && !strings.Contains(string(stat), ") Z ")
	}
	return syscall.Kill(pid, 0) == nil
}

func TestNotifyProgramFails(t *testing.T) {
	n, _, log, _ := notifying(t, `exit 3`, nil)
	n.queue(Change{State: "holder", Term: 1})
	logged(t, log, "level=ERROR", `err="exit status 3"`)
	os.Remove(n.file)
	n.queue(Change{State: "holder", Term: 2})
	logged(t, log, "no such file or directory")
}

func TestNotifyProgramThatTalksTooMuch(t *testing.T) {
	n, _, log, _ := notifying(t, `i=0; while [ $i -lt 500 ]; do echo "line $i"; i=$((i+1)); done`, nil)
	n.queue(Change{State: "holder", Term: 1})
	text := logged(t, log, "msg=notified")
	if got := strings.Count(text, "program says\""); got != notifyLines || !strings.Contains(text, "says more") {
		t.Errorf("%d lines logged, want %d\n%s", got, notifyLines, text)
	}
	n, _, log, _ = notifying(t, `head -c 100000 /dev/zero | tr '\0' x; echo; printf last`, nil)
	n.queue(Change{State: "holder", Term: 1})
	text = logged(t, log, "msg=notified", "line=last")
	if want := "line=" + strings.Repeat("x", notifyLine) + "\n"; !strings.Contains(text, want) {
		t.Errorf("a long line is not cut at %d bytes: log of %d bytes", notifyLine, len(text))
	}
}

// TestNotifyProgramIsExpendable: pen's own safety from the kernel's need for memory is not
// for what it starts.
func TestNotifyProgramIsExpendable(t *testing.T) {
	tier.NeedRoot(t)
	const file = "/proc/self/oom_score_adj"
	before, err := os.ReadFile(file)
	if err != nil {
		t.Skip(err)
	}
	if err := os.WriteFile(file, []byte("-500"), 0); err != nil {
		t.Skipf("needs root: %v", err)
	}
	t.Cleanup(func() { _ = os.WriteFile(file, before, 0) })
	// The shell may be quicker than the one that started it.
	n, _, log, _ := notifying(t, `until [ "$(cat /proc/$$/oom_score_adj)" = 0 ]; do :; done; echo like any other`, nil)
	n.queue(Change{State: "holder", Term: 1})
	logged(t, log, "like any other")
}

func waitForFile(t *testing.T, path string) string {
	t.Helper()
	var text []byte
	var err error
	poll.Until(t, 10*time.Second, func() bool {
		text, err = os.ReadFile(path)
		return err == nil
	}, func() string { return err.Error() }, poll.Every(5*time.Millisecond))
	return string(text)
}

// TestProgramForServersIsNotified: with what a server has answered, whatever is in it.
func TestProgramForServersIsNotified(t *testing.T) {
	dir, log := t.TempDir(), &safeBuffer{}
	file := filepath.Join(dir, "tell me")
	script := "#!/bin/sh\nfor a; do echo \"arg $a\"; done\nenv | grep ^PEN_ | sort\n[ \"$3\" = up ]\n"
	if err := os.WriteFile(file, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	n := NewServers(file, slog.New(slog.NewTextHandler(log, nil)))
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	n.Enqueue(ServerChange{Service: "web", Server: "1", Name: "web1", Address: "10.0.0.1:80", Down: true, Reason: "$(id) \x00\n\"503\""})
	logged(t, log, "exit status 1")
	n.Enqueue(ServerChange{Service: "web", Server: "1", Name: "web1", Address: "10.0.0.1:80", Reason: "answers again"})
	text := logged(t, log, "msg=notified")
	end()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	for _, want := range []string{
		`service=web server=1 state=down line="arg web"`, `line="arg 1"`, `line="arg down"`, `line="arg $(id)   \"503\""`,
		`line="PEN_ADDRESS=10.0.0.1:80"`, `line="PEN_REASON=$(id)   \"503\""`, `line="PEN_SERVER=1"`, `line="PEN_SERVER_NAME=web1"`,
		`line="PEN_SERVICE=web"`, `line="PEN_STATE=down"`, `state=up line="arg answers again"`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
	if got, want := n.Figures(), (ServerFigures{Delivered: 1, Failed: 1}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestHolderIsRepeatedOnceAfterARival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New("/unused", "shop", "lb1", slog.New(slog.DiscardHandler))
		want := func(step string, c Change) {
			t.Helper()
			var got Change
			select {
			case got = <-n.next:
			default:
			}
			if got != c {
				t.Errorf("%s: queued %v, want %v", step, got, c)
			}
			time.Sleep(time.Second)
		}
		before := time.Now()
		time.Sleep(time.Second)
		n.Follow("holder", 4, "")
		want("the term begins", Change{State: "holder", Term: 4})
		n.Follow("holder", 4, "")
		n.RepeatHolder(before)
		want("the rival has held before", Change{})
		rival := time.Now()
		n.RepeatHolder(rival)
		want("the rival has held meanwhile", Change{State: "holder", Term: 4})
		n.RepeatHolder(rival)
		want("the same rival", Change{})
		n.Follow("", 4, "")
		n.RepeatHolder(time.Now())
		want("this node is leaving", Change{})
	})
}
