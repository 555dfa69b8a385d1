//go:build linux

package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"time"

	"pen/bench/internal/report"
)

// A limited proxy is one whose share of the core can be set.
type limited struct {
	*instance
	quota quota
}

// measureCapacity gives the proxies turns in which each gets as much work as it can do.
func (j job) measureCapacity() ([]report.Round, error) {
	if j.Case.Cluster {
		return j.measureSiteCapacity()
	}
	instances, err := j.startProxies()
	if err != nil {
		return nil, err
	}
	proxies, err := j.limitAll(instances)
	if err != nil {
		return nil, err
	}
	if j.Case.Overload {
		return j.eachRound(func() (report.Round, error) { return j.overloadRound(proxies) })
	}
	return j.eachRound(func() (report.Round, error) {
		return capacityRound(len(proxies), func(i int) (report.Turn, error) { return j.h2loadTurn(proxies[i]) })
	})
}

func (j job) limitAll(instances []*instance) (proxies []limited, err error) {
	for _, in := range instances {
		q, err := j.newQuota(in)
		if err != nil {
			return nil, err
		}
		proxies = append(proxies, limited{in, q})
	}
	return proxies, nil
}

// capacityRound gives each of n proxies a turn, in random order. A turn that the machine may have
// disturbed is repeated once. One with a failed request or a move is not, since the page must show that.
func capacityRound(n int, takeTurn func(proxy int) (report.Turn, error)) (r report.Round, err error) {
	r.Turns = make([]report.Turn, n)
	for _, i := range rand.Perm(n) {
		t, err := takeTurn(i)
		if err == nil && t.Flaw() != "" && t.Failed == 0 && t.Moves == 0 {
			t, err = takeTurn(i)
		}
		if err != nil {
			return r, err
		}
		r.Turns[i] = t
	}
	return r, nil
}

// A reading has the clocks from which a turn's proof is made.
type reading struct {
	at       time.Time
	proxyCPU float64 // seconds
	loadIdle float64 // seconds
}

func (j job) read(p limited) (r reading, err error) {
	r.at = time.Now()
	used, err := readUsage([]*instance{p.instance})
	if err != nil {
		return r, err
	}
	r.proxyCPU = used[0].CPU
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return r, err
	}
	r.loadIdle, err = idleSeconds(string(stat), j.LoadCPU)
	return r, err
}

// turnSince returns the turn that began with a reading and ends now, without its requests.
func (j job) turnSince(began reading, p limited) (report.Turn, error) {
	now, err := j.read(p)
	seconds := now.at.Sub(began.at).Seconds()
	return report.Turn{
		Seconds:  seconds,
		Share:    float64(j.Case.Share) / 100,
		CPU:      now.proxyCPU - began.proxyCPU,
		LoadBusy: 1 - (now.loadIdle-began.loadIdle)/seconds,
	}, err
}

// idleSeconds returns how long a CPU has had nothing to run, from the text of /proc/stat.
func idleSeconds(stat string, cpu int) (float64, error) {
	const idleField, ioWaitField, ticksPerSecond = 4, 5, 100
	for line := range strings.Lines(stat) {
		fields := strings.Fields(line)
		if len(fields) <= ioWaitField || fields[0] != fmt.Sprint("cpu", cpu) {
			continue
		}
		idle, idleErr := strconv.ParseFloat(fields[idleField], 64)
		ioWait, ioWaitErr := strconv.ParseFloat(fields[ioWaitField], 64)
		return (idle + ioWait) / ticksPerSecond, errors.Join(idleErr, ioWaitErr)
	}
	return 0, fmt.Errorf("/proc/stat has no times of CPU %d", cpu)
}
