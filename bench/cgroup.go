//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// memoryGroup is the directory of a cgroup with a limit on memory.
type memoryGroup string

// newMemoryGroup makes a cgroup that may use so many bytes, and no swap. The caller removes it.
func newMemoryGroup(limit int) (memoryGroup, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	// In version 2 a group with processes, such as ours, can have no child with a limit.
	parent, limitFile, swapFile := "/sys/fs/cgroup", "memory.max", "memory.swap.max"
	for line := range strings.Lines(string(own)) {
		if _, path, ok := strings.Cut(strings.TrimSpace(line), ":memory:"); ok {
			parent, limitFile, swapFile = "/sys/fs/cgroup/memory"+path, "memory.limit_in_bytes", "memory.swappiness"
		}
	}
	dir, err := os.MkdirTemp(parent, "pen-bench-")
	if err != nil {
		return "", fmt.Errorf("make a cgroup: %w", err)
	}
	if err := os.WriteFile(filepath.Join(dir, limitFile), []byte(strconv.Itoa(limit)), 0); err != nil {
		memoryGroup(dir).remove()
		return "", fmt.Errorf("limit a cgroup's memory: %w", err)
	}
	_ = os.WriteFile(filepath.Join(dir, swapFile), []byte("0"), 0) // a kernel without swap lacks the file
	return memoryGroup(dir), nil
}

func (g memoryGroup) remove() { _ = os.Remove(string(g)) }

// around returns a command line that joins the group first: a proxy reads its limit when it starts.
func (g memoryGroup) around(argv []string) []string {
	return append([]string{"sh", "-c", `echo $$ >"$0"/cgroup.procs && exec "$@"`, string(g)}, argv...)
}
