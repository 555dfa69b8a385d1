package vip

import (
	"context"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/signals"
)

// shutDownGuard starts a guard, calls prepare with its pid, ends the supervisor, and returns how the
// guard ended.
func shutDownGuard(t *testing.T, prepare func(pid int)) *os.ProcessState {
	l := newLab(t)
	var guard *exec.Cmd
	config := line{Name: "lab", Vips: []string{"10.9.0.100/24"}}.config()
	config.Guard = func() *exec.Cmd {
		guard = guardCommand()
		guard.Env = append(os.Environ(), "GORACE=atexit_sleep_ms=0") // the race detector would delay the exit
		return guard
	}
	var v *VIP
	var err error
	l.in(func() { v, err = New(config) })
	must(t, err)
	defer v.releaseClaims()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		l.in(func() { v.guard.run(ctx) })
	}()
	eventually(t, "a guard that answers", func() bool {
		v.orderGuard(Desired{}, 0)
		return v.State().Fences.Guard
	})
	process := guard.Process
	defer process.Kill()
	prepare(process.Pid)
	stop()
	select {
	case <-ended:
	case <-time.After(patienceOfTests):
		t.Fatal("got a supervisor that still waits for its guard, want it to return")
	}
	return guard.ProcessState
}

// A guard that has to be killed delays every stop and restart by guardTimeout, and cleans nothing up.
func TestTheGuardExitsByItselfAtShutdown(t *testing.T) {
	got := shutDownGuard(t, func(int) {})
	if want := "exit status 0"; got.String() != want {
		t.Errorf("got a guard that ended with %q, want %q", got, want)
	}
}

func TestAFrozenGuardDoesNotBlockTheShutdown(t *testing.T) {
	got := shutDownGuard(t, func(pid int) { must(t, signals.Send(syscall.SIGSTOP, pid)) })
	if want := "signal: killed"; got.String() != want {
		t.Errorf("got a guard that ended with %q, want %q", got, want)
	}
}
