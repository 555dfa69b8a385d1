package cgroup

import (
	"testing"
	"testing/fstest"
	"time"
)

func TestTheLeastLimitOfAControlGroupCounts(t *testing.T) {
	for name, tt := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"none": {nil, 0},
		"no limit": {map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "max\n",
		}, 0},
		"a limit above": {map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "max\n", "sys/fs/cgroup/a/memory.max": "1000\n",
		}, 1000},
		"a container": {map[string]string{
			"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "536870912\n",
		}, 512 << 20},
		"throttled below the limit": {map[string]string{
			"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/memory.max": "2000\n", "sys/fs/cgroup/a/memory.high": "1000\n",
			"proc/meminfo": "MemTotal: 524288 kB\n",
		}, 1000},
		"a limit above an LXC container": {map[string]string{
			"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "max\n", "proc/meminfo": "MemTotal:   524288 kB\nMemFree: 1 kB\n",
		}, 512 << 20},
		"a limit above a container of the first version": {map[string]string{
			"proc/self/cgroup": "4:memory:/\n", "sys/fs/cgroup/memory/memory.stat": "cache 1\nhierarchical_memory_limit 3000\n",
		}, 3000},
		"a truncated meminfo": {map[string]string{"proc/meminfo": "MemTotal:"}, 0},
		"the first version": {map[string]string{
			"proc/self/cgroup": "4:memory:/c\n3:cpuset:/\n0::/\n",
			"sys/fs/cgroup/memory/c/memory.limit_in_bytes":     "2000\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes":       "9223372036854771712\n",
			"sys/fs/cgroup/memory/other/memory.limit_in_bytes": "10\n",
		}, 2000},
	} {
		if got := memoryLimit(filesOf(tt.files)); got != tt.want {
			t.Errorf("%s: %d, want %d", name, got, tt.want)
		}
	}
}

func filesOf(files map[string]string) fstest.MapFS {
	root := fstest.MapFS{}
	for file, text := range files {
		root[file] = &fstest.MapFile{Data: []byte(text)}
	}
	return root
}

const ms = time.Millisecond

func TestTheSmallestShareOfACPUCounts(t *testing.T) {
	for name, tt := range map[string]struct {
		files map[string]string
		want  Quota
	}{
		"none":        {nil, Quota{}},
		"no quota":    {map[string]string{"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/cpu.max": "max 100000\n"}, Quota{}},
		"no period":   {map[string]string{"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/cpu.max": "25000\n"}, Quota{}},
		"a container": {map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/cpu.max": "200000 100000\n"}, Quota{200 * ms, 100 * ms}},
		"more time above, in a longer period": {map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/cpu.max": "50000 100000\n", "sys/fs/cgroup/a/cpu.max": "100000 1000000\n",
		}, Quota{100 * ms, 1000 * ms}},
		"the first version, in a container": {map[string]string{
			"proc/self/cgroup":                      "4:cpuset:/x\n3:cpu,cpuacct:/docker/c\n0::/\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us":    "25000\n",
			"sys/fs/cgroup/cpu/cpu.cfs_period_us":   "100000\n",
			"sys/fs/cgroup/cpu/x/cpu.cfs_quota_us":  "1000\n",
			"sys/fs/cgroup/cpu/x/cpu.cfs_period_us": "100000\n",
		}, Quota{25 * ms, 100 * ms}},
		"the first version, no quota": {map[string]string{
			"proc/self/cgroup": "1:cpu:/\n", "sys/fs/cgroup/cpu/cpu.cfs_quota_us": "-1\n", "sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
		}, Quota{}},
	} {
		if got := cpuQuota(filesOf(tt.files)); got != tt.want {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}

func TestWhatAQuotaMeansOnFourCPUs(t *testing.T) {
	for _, c := range []struct {
		quota Quota
		cpus  int
		stall time.Duration
	}{
		{Quota{}, 4, 0},
		{Quota{20 * ms, 100 * ms}, 1, 95 * ms},
		{Quota{200 * ms, 100 * ms}, 2, 50 * ms},
		{Quota{220 * ms, 100 * ms}, 3, 45 * ms},
		{Quota{800 * ms, 100 * ms}, 4, 0},
	} {
		if cpus, stall := c.quota.CPUs(4), c.quota.Stall(4); cpus != c.cpus || stall != c.stall {
			t.Errorf("%v: %d CPUs and a stall of %v, want %d and %v", c.quota, cpus, stall, c.cpus, c.stall)
		}
	}
}
