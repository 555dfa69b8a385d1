//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

const (
	cgroupMount = "/sys/fs/cgroup"
	// quotaPeriod is in microseconds. It is short, so that a proxy never pauses as long as a lease lasts.
	quotaPeriod = 10_000
	// minShare is the percentage of a period that makes the kernel's smallest quota, a millisecond.
	minShare = 10
)

// A quota is the directory of a cgroup, which holds a proxy to a share of a core.
type quota string

// cpuCgroups returns the root of the hierarchy that has the CPU controller, in version 1 or 2.
func cpuCgroups() string {
	if root := quota(filepath.Join(cgroupMount, "cpu")); root.isVersion1() {
		return string(root)
	}
	return cgroupMount
}

// newQuota puts the instance's programs into a cgroup of their own, which has no limit yet.
func (j job) newQuota(in *instance) (quota, error) {
	q := quota(quotaPrefix(j.Dir) + in.ID)
	if err := os.Mkdir(string(q), 0o755); err != nil {
		return q, fmt.Errorf("%w; the capacity cases need to create cgroups", err)
	}
	for _, pid := range in.pids {
		if err := q.write("cgroup.procs", strconv.Itoa(pid)); err != nil {
			return q, err
		}
	}
	return q, nil
}

func quotaPrefix(jobDir string) string {
	return filepath.Join(cpuCgroups(), filepath.Base(jobDir)+"-")
}

// removeQuotas removes the cgroups of a job that has ended. Unlike its namespaces, they outlast it.
func removeQuotas(jobDir string) {
	groups, _ := filepath.Glob(quotaPrefix(jobDir) + "*") // the pattern is valid
	for _, group := range groups {
		os.Remove(group)
	}
}

func (q quota) isVersion1() bool {
	_, err := os.Stat(filepath.Join(string(q), "cpu.cfs_quota_us"))
	return err == nil
}

// limit allows a percentage of a core. 100 removes the limit.
func (q quota) limit(percent int) error {
	allowed := strconv.Itoa(quotaPeriod * percent / 100)
	if q.isVersion1() {
		if percent == 100 {
			allowed = "-1"
		}
		return errors.Join(q.write("cpu.cfs_period_us", strconv.Itoa(quotaPeriod)), q.write("cpu.cfs_quota_us", allowed))
	}
	if percent == 100 {
		allowed = "max"
	}
	if err := q.write("cpu.max", fmt.Sprint(allowed, " ", quotaPeriod)); err != nil {
		return fmt.Errorf("%w; %s/cgroup.subtree_control must include cpu", err, cgroupMount)
	}
	return nil
}

func (q quota) write(file, text string) error {
	return os.WriteFile(filepath.Join(string(q), file), []byte(text), 0o644)
}
