//go:build linux

package main

import (
	"time"

	"golang.org/x/sync/errgroup"

	"pen/bench/internal/load"
	"pen/bench/internal/report"
)

// measureMemory is a round in which every proxy gets a crowd of idle clients.
func (j job) measureMemory() (r report.Round, err error) {
	proxies, err := j.startProxies()
	if err != nil {
		return r, err
	}
	r.Operations, r.Memory = j.Case.Workers, make([]report.Memory, len(proxies))
	var all errgroup.Group
	for i, in := range proxies {
		all.Go(func() (err error) {
			r.Memory[i], err = in.memoryPerClient()
			return err
		})
	}
	return r, all.Wait()
}

func (in *instance) memoryPerClient() (m report.Memory, err error) {
	one := in.Shape
	one.Workers = 1 // it makes the proxy load its code, and what else it needs only once
	if err := load.NewCrowd(one, localClients, in.Listen).Operate(in.Up); err != nil {
		return m, err
	}
	time.Sleep(2 * in.Time) // what it gives back of its start must not count in its favour
	before, err := readUsage([]*instance{in})
	if err != nil {
		return m, err
	}
	crowd := load.NewCrowd(in.Shape, localClients, in.Listen)
	for stage, reach := range [len(m)]func() error{
		report.Connected: func() error { return crowd.Operate(0) },
		report.Uploaded:  func() error { return crowd.Operate(in.Up) },
		report.Gone:      func() error { defer crowd.Close(); return crowd.Operate(0) }, // none was dropped
	} {
		if err := reach(); err != nil {
			return m, err
		}
		time.Sleep(in.Time)
		now, err := readUsage([]*instance{in})
		if err != nil {
			return m, err
		}
		m[stage] = (now[0].Resident - before[0].Resident) / float64(in.Workers)
	}
	return m, nil
}
