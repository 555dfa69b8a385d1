//go:build linux

package main

import (
	"fmt"
	"os"
	"os/exec"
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
