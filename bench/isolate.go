//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"pen/bench/internal/report"
)

// The program starts itself in several roles, and passes the job in the environment.
const (
	roleEnv, jobEnv          = "PEN_BENCH_ROLE", "PEN_BENCH_JOB"
	roundRole, serverRole    = "round", "server"
	neighbourRole, awakeRole = "neighbour", "awake"
)

// A job is the rounds of a case that share their processes; mostly one.
type job struct {
	Case              benchmark
	Contenders        []contender
	Dir               string // the working directory
	Self              string // this program
	ProxyCPU, LoadCPU int
}

// isolatedRounds runs a job as the first process of new namespaces. When that process ends, for
// whatever reason, the kernel removes all programs and interfaces of the job.
func isolatedRounds(ctx context.Context, b benchmark, contenders []contender) (r []report.Round, err error) {
	dir, err := os.MkdirTemp("/var/tmp", "pen-bench-") // /tmp is often in memory
	if err != nil {
		return r, err
	}
	defer os.RemoveAll(dir)
	defer removeQuotas(dir)
	j, err := newJob(b, contenders, dir)
	if err != nil {
		return r, err
	}
	encoded, err := json.Marshal(j)
	if err != nil {
		return r, err
	}

	// On a shared core, SCHED_BATCH keeps a proxy from preempting the clients. It then finds a full
	// batch of events, as it would at its capacity. Children inherit the policy.
	policy := "--batch"
	if b.OwnCore {
		policy = "--other"
	}
	ctx, cancel := context.WithTimeout(ctx, b.timeLimit(len(contenders)))
	defer cancel()
	cmd := exec.CommandContext(ctx, "taskset", "-c", strconv.Itoa(j.LoadCPU), "chrt", policy, "0", j.Self)
	var complaint strings.Builder
	cmd.Dir, cmd.Stderr = dir, &complaint
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "OPENSSL_CONF=" + os.DevNull, roleEnv + "=" + roundRole, jobEnv + "=" + string(encoded)}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNET, Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL}
	text, err := cmd.Output()
	if err != nil {
		return r, fmt.Errorf("%w: %s%s", errors.Join(ctx.Err(), err), &complaint, lastLogLines(dir))
	}
	err = json.Unmarshal(text, &r)
	return r, err
}

func newJob(b benchmark, contenders []contender, dir string) (job, error) {
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return job{}, err
	}
	var cpus []int
	for cpu := 0; len(cpus) < allowed.Count(); cpu++ {
		if allowed.IsSet(cpu) {
			cpus = append(cpus, cpu)
		}
	}
	proxyCPU := cpus[len(cpus)-1]
	loadCPU := proxyCPU
	if b.OwnCore {
		if loadCPU = cpus[0]; loadCPU == proxyCPU {
			return job{}, errors.New("this case needs two CPUs")
		}
	}
	self, err := os.Executable()
	return job{b, contenders, dir, self, proxyCPU, loadCPU}, err
}

func lastLogLines(dir string) string {
	var b strings.Builder
	for file, text := range readFiles(filepath.Join(dir, "*.log")) {
		if lines := strings.Split(strings.TrimSpace(text), "\n"); text != "" {
			fmt.Fprintf(&b, "%s:\n\t%s\n", filepath.Base(file), strings.Join(lines[max(0, len(lines)-3):], "\n\t"))
		}
	}
	return b.String()
}

// prepareNamespaces makes the new namespaces and the working directory usable.
func prepareNamespaces() error {
	if os.Getpid() != 1 {
		return errors.New("not in a new namespace; unset " + roleEnv)
	}
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return err
	}
	return errors.Join(
		syscall.Setrlimit(syscall.RLIMIT_NOFILE, &files), // so that children inherit what Go has raised
		os.Chmod(".", 0o755),                             // pen runs as nobody
		unix.Mount("proc", "/proc", "proc", 0, ""),
		unix.Mount("tmpfs", "/run", "tmpfs", 0, ""),
		// The search for a free port would otherwise dominate the cost of a connection.
		os.WriteFile("/proc/sys/net/ipv4/tcp_max_tw_buckets", []byte("4096"), 0),
		runAll("ip link set lo up"),
	)
}
