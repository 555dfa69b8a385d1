//go:build linux

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// patience is how long programs may take to become ready.
const patience = 20 * time.Second

// start runs a program on one CPU until the round ends. Its output goes to name.log.
func start(name string, cpu int, argv ...string) (pid int, err error) {
	log, err := os.OpenFile(name+".log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return 0, err
	}
	defer log.Close()
	cmd := exec.Command("taskset", append([]string{"-c", strconv.Itoa(cpu)}, argv...)...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	go cmd.Wait() // so that a program that dies has no clock left to read
	return cmd.Process.Pid, nil
}

// start runs a program whose usage counts for the instance.
func (in *instance) start(cpu int, argv ...string) error {
	pid, err := start(in.ID, cpu, argv...)
	in.pids = append(in.pids, pid)
	return err
}

func output(argv ...string) (string, error) {
	text, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, text)
	}
	return string(text), nil
}

func (in *instance) askPen(command string) (string, error) {
	return output(filepath.Join(filepath.Dir(in.Path), "penctl"), in.File("d/control"), command)
}

// awaitCounter waits until one of pen's counters has a value.
func (in *instance) awaitCounter(name string, want int) error {
	line := regexp.MustCompile(fmt.Sprintf(`(?m)^%s +%d$`, name, want))
	return retry(func() error {
		text, err := in.askPen("counters")
		if err == nil && !line.MatchString(text) {
			return fmt.Errorf("%s of %s is not %d:\n%s", name, in.ID, want, text)
		}
		return err
	})
}

// runAll runs command lines, whose arguments contain no blanks, until one fails.
func runAll(lines ...string) error {
	for _, line := range lines {
		if _, err := output(strings.Fields(line)...); err != nil {
			return err
		}
	}
	return nil
}

// retry calls f until it succeeds, and returns its last error when patience ends.
func retry(f func() error) error {
	for began := time.Now(); ; time.Sleep(10*time.Millisecond + time.Since(began)/10) {
		if err := f(); err == nil || time.Since(began) > patience {
			return err
		}
	}
}
