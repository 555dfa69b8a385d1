//go:build linux

package main

import (
	"errors"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"

	"pen/bench/internal/load"
	"pen/bench/internal/report"
)

// A lane is a proxy with the clients that are timed, and the work beside them.
type lane struct {
	probe     *load.Probe
	neighbour *neighbour
}

// measureLatency gives the proxies turns, so that the work of one does not delay the others.
func (j job) measureLatency() ([]report.Round, error) {
	lanes, err := j.startLanes()
	if err != nil {
		return nil, err
	}
	for _, cpu := range []int{j.LoadCPU, j.ProxyCPU} {
		if _, err := start("awake", cpu, j.whenIdle(awakeRole)...); err != nil {
			return nil, err
		}
	}
	for _, l := range lanes {
		if _, err := l.probe.Run(j.Case.WarmUp); err != nil {
			return nil, err
		}
	}
	debug.SetGCPercent(-1) // the clients collect between the rounds
	rounds, err := j.eachRound(func() (report.Round, error) { return j.latencyRound(lanes) })
	if err != nil {
		return nil, err
	}
	for _, l := range lanes {
		err = errors.Join(err, l.neighbour.finish())
	}
	return rounds, err
}

func (j job) startLanes() ([]lane, error) {
	proxies, err := j.startProxies()
	if err != nil {
		return nil, err
	}
	lanes := make([]lane, len(proxies))
	for i, in := range proxies {
		if j.Case.Remembered > 0 {
			if err := in.fillTable(j.ProxyCPU); err != nil {
				return nil, err
			}
		}
		if lanes[i].neighbour, err = j.startNeighbour(in); err != nil {
			return nil, err
		}
	}
	for i, in := range proxies {
		l := &lanes[i]
		if err := l.neighbour.await(); err != nil {
			return nil, err
		}
		if l.probe, err = load.NewProbe(j.Case.Shape, localClients, in.Listen); err != nil {
			return nil, err
		}
		l.probe.Retry = j.Case.Reload
	}
	return lanes, nil
}

func (j job) latencyRound(lanes []lane) (r report.Round, err error) {
	runtime.GC()
	took := make([][]time.Duration, len(lanes))
	for range max(1, j.Case.Time/j.Case.Turn) {
		for _, i := range rand.Perm(len(lanes)) {
			more, err := lanes[i].takeTurn(min(j.Case.Turn, j.Case.Time))
			if err != nil {
				return r, err
			}
			took[i] = append(took[i], more...)
		}
	}
	for _, t := range took {
		r.Latency = append(r.Latency, report.LatencyOf(t))
	}
	r.Operations = len(took[0])
	return r, nil
}

func (l lane) takeTurn(d time.Duration) ([]time.Duration, error) {
	if err := l.neighbour.begin(); err != nil {
		return nil, err
	}
	took, err := l.probe.Run(d)
	return took, errors.Join(err, l.neighbour.await())
}

// whenIdle returns the command line of this program in a role that gives way to all others.
func (j job) whenIdle(role string) []string {
	return []string{"env", roleEnv + "=" + role, "chrt", "--idle", "0", j.Self}
}

// stayAwake keeps a CPU from sleeping. A virtual one can take milliseconds to wake up.
func stayAwake() {
	for {
		unix.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0)
	}
}
