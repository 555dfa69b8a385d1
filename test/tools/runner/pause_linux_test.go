package main

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/poll"
)

func TestResumeLeavesStoppedWhatWasStopped(t *testing.T) {
	cmd := exec.Command("sh", "-c", "sleep 600 & sleep 600 & kill -STOP $!; wait")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	await := func(want string) {
		t.Helper()
		var states []string
		poll.Until(t, time.Minute, func() bool {
			states = nil
			for _, p := range readChildren()[cmd.Process.Pid] {
				states = append(states, p.state)
			}
			slices.Sort(states)
			return strings.Join(states, "") == want
		}, func() string { return fmt.Sprintf("states of the children: got %q, want %s", states, want) })
	}
	await("ST")
	resume := stopTree(cmd.Process)
	await("TT")
	resume()
	await("ST")
}
