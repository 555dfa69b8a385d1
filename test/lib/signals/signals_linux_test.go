package signals

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

const threads = 4

// TestMain is also the child, which keeps several threads busy until its input ends.
func TestMain(m *testing.M) {
	if os.Getenv("PEN_BUSY_CHILD") == "" {
		os.Exit(m.Run())
	}
	runtime.GOMAXPROCS(threads + 1)
	started := make(chan struct{})
	for range threads {
		go func() {
			runtime.LockOSThread()
			started <- struct{}{}
			for {
				syscall.Getppid()
			}
		}()
		<-started
	}
	fmt.Println("busy")
	io.Copy(io.Discard, os.Stdin)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startChild(t *testing.T) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "PEN_BUSY_CHILD=1")
	_, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	_, err = bufio.NewReader(out).ReadString('\n')
	must(t, err)
	return cmd
}

func TestSendReturnsWhenEveryThreadHasStopped(t *testing.T) {
	pids := []int{startChild(t).Process.Pid, startChild(t).Process.Pid}
	for range 20 {
		must(t, Send(syscall.SIGSTOP, pids...))
		for _, pid := range pids {
			if states := string(threadStates(pid)); len(states) < threads || strings.Trim(states, "T") != "" {
				t.Fatalf("after SIGSTOP, the threads are in the states %q", states)
			}
		}
		must(t, Send(syscall.SIGCONT, pids...))
	}
}

func TestRunningProcessIsNotStopped(t *testing.T) {
	if isStopped(os.Getpid()) {
		t.Errorf("stopped, with threads in the states %q", threadStates(os.Getpid()))
	}
}

func TestSendDoesNotWaitForAProcessThatEnds(t *testing.T) {
	child := startChild(t)
	must(t, Send(syscall.SIGKILL, child.Process.Pid))
	must(t, Send(syscall.SIGSTOP, child.Process.Pid))
	child.Wait()
	must(t, AwaitStop(child.Process.Pid))
}

func TestSendRefusesAGroup(t *testing.T) {
	const noSignal = 0
	if Send(noSignal, 0) == nil {
		t.Error("0 is taken for a process")
	}
}
