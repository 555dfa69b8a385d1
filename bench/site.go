//go:build linux

package main

import (
	"fmt"
	"math/rand/v2"
	"time"

	"pen/bench/internal/load"
	"pen/bench/internal/report"
)

// observeInTurns is observe for holders that would overload their core if all had clients at once.
// A holder's usage counts during its own turns only: at other times it just sends heartbeats, which
// would be charged to too few requests.
func (j job) observeInTurns(holders, standbys []*instance) (r report.Round, err error) {
	for _, n := range standbys {
		if err := n.moveTo(j.LoadCPU); err != nil {
			return r, err
		}
	}
	clients := make([]*load.Clients, len(holders))
	for i := range holders {
		if clients[i], err = load.Connect(j.Case.Shape, remoteClients, listenAddrs(holders[i:i+1])); err != nil {
			return r, err
		}
	}
	if _, err := j.takeTurns(holders, clients, j.Case.WarmUp); err != nil {
		return r, err
	}
	return j.takeTurns(holders, clients, j.Case.Time)
}

// takeTurns gives each holder equal work for about d, in turns of random order.
func (j job) takeTurns(holders []*instance, clients []*load.Clients, d time.Duration) (r report.Round, err error) {
	r.Used = make([]report.Usage, len(holders))
	for range max(1, d/j.Case.Slice) {
		var turn report.Round
		for _, i := range rand.Perm(len(holders)) {
			if turn, err = usageDuring(holders[i:i+1], clients[i].Run, j.Case.Slice); err != nil {
				return r, err
			}
			r.Used[i].CPU += turn.Used[0].CPU
			r.Used[i].WakeUps += turn.Used[0].WakeUps
		}
		r.Operations += turn.Operations
		r.Seconds += turn.Seconds
	}
	return r, nil
}

// moveTo puts the instance's programs on another CPU.
func (in *instance) moveTo(cpu int) error {
	for _, pid := range in.pids {
		if err := runAll(fmt.Sprintf("taskset --all-tasks --cpu-list --pid %d %d", cpu, pid)); err != nil {
			return err
		}
	}
	return nil
}
