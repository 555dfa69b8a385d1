//go:build linux

package main

import (
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"pen/bench/internal/report"
)

// readUsage returns what each instance has used since its start, with its child processes.
func readUsage(instances []*instance) ([]report.Usage, error) {
	all := make([]report.Usage, len(instances))
	for i, in := range instances {
		for _, pid := range in.pids {
			if err := addUsage(&all[i], pid); err != nil {
				return nil, fmt.Errorf("%s: %w", in.ID, err)
			}
		}
	}
	return all, nil
}

func addUsage(u *report.Usage, pid int) error {
	// This is the clock of clock_getcpuclockid. The times in /proc have steps of 10 ms.
	var cpu unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|2), &cpu); err != nil {
		return fmt.Errorf("process %d has ended: %w", pid, err)
	}
	dir := fmt.Sprint("/proc/", pid)
	u.CPU += time.Duration(cpu.Nano()).Seconds()
	u.WakeUps += sumField(dir+"/task/*/status", "voluntary_ctxt_switches")
	u.Written += sumField(dir+"/io", "write_bytes")
	u.Resident += sumField(dir+"/status", "VmRSS") * 1024
	for _, children := range readFiles(dir + "/task/*/children") {
		for field := range strings.FieldsSeq(children) {
			child, err := strconv.Atoi(field)
			if err != nil {
				return err
			}
			if err := addUsage(u, child); err != nil {
				return err
			}
		}
	}
	return nil
}

// sumField adds the numbers of the lines "name: number" in the files that match.
func sumField(pattern, name string) (sum float64) {
	for _, text := range readFiles(pattern) {
		_, rest, _ := strings.Cut(text, "\n"+name+":")
		var n float64
		fmt.Sscan(rest, &n)
		sum += n
	}
	return sum
}

// readFiles yields the name and text of each file that matches, unless it disappears meanwhile.
func readFiles(pattern string) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			if text, err := os.ReadFile(file); err == nil && !yield(file, string(text)) {
				return
			}
		}
	}
}

// machine returns the number and the model of the processors.
func machine() string {
	info, _ := os.ReadFile("/proc/cpuinfo") // the model is optional
	for line := range strings.Lines(string(info)) {
		if name, model, _ := strings.Cut(line, ":"); strings.TrimSpace(name) == "model name" {
			return fmt.Sprintf("%d CPUs, %s", runtime.NumCPU(), strings.TrimSpace(model))
		}
	}
	return fmt.Sprintf("%d CPUs", runtime.NumCPU())
}
