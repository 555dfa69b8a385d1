package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// pause is longer than the heartbeat timeout of `timing lan`, and too short to end a lease of
// `timing wan`.
const pause = 250 * time.Millisecond

// runWithPauses runs a command, and stops it and its descendants about once a second, as the busy
// host of a virtual machine does.
func runWithPauses(command []string) error {
	// An interrupt must not leave a process stopped.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for rest := rand.N(pause); ; rest = pause + rand.N(4*pause) {
		select {
		case err := <-ended:
			return err
		case <-time.After(rest):
			resume := stopTree(cmd.Process)
			time.Sleep(pause)
			resume()
		}
	}
}

// stopTree stops a process and its descendants. Those that a test has stopped itself must stay so,
// and therefore the root is the first to stop and the last to resume.
func stopTree(root *os.Process) (resume func()) {
	if root.Signal(syscall.SIGSTOP) != nil {
		return func() {}
	}
	var stopped []int
	children := readChildren()
	for queue := children[root.Pid]; len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		if p.state != "T" && syscall.Kill(p.pid, syscall.SIGSTOP) == nil {
			stopped = append(stopped, p.pid)
		}
		queue = append(queue, children[p.pid]...)
	}
	return func() {
		for _, pid := range slices.Backward(stopped) {
			syscall.Kill(pid, syscall.SIGCONT)
		}
		root.Signal(syscall.SIGCONT)
	}
}

type process struct {
	pid   int
	state string // as in proc_pid_stat(5)
}

// readChildren returns all processes by the number of their parent.
func readChildren() map[int][]process {
	children := map[int][]process{}
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		var p process
		var parent int
		p.pid, _ = strconv.Atoi(filepath.Base(dir))
		stat, _ := os.ReadFile(dir + "/stat") // it may have ended
		if _, err := fmt.Sscan(string(stat[bytes.LastIndexByte(stat, ')')+1:]), &p.state, &parent); err == nil {
			children[parent] = append(children[parent], p)
		}
	}
	return children
}
