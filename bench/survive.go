//go:build linux

package main

import (
	"errors"
	"net/netip"
	"slices"

	"pen/bench/internal/load"
	"pen/bench/internal/report"
)

// measureSurvive compares connections that the kernel forwards with those that the peers relay. The
// kernel's work belongs to no process. But everything runs on one core, which the clients keep busy,
// so the length of a slice is the whole machine's CPU time.
func (j job) measureSurvive() ([]report.Round, error) {
	if err := j.prepareClusters(); err != nil {
		return nil, err
	}
	if err := j.startRemoteServers(); err != nil {
		return nil, err
	}
	addrs, holders, err := j.startForwarders()
	if err != nil {
		return nil, err
	}
	clients, err := load.Connect(j.Case.Shape, remoteClients, append(addrs, j.servers()[0]))
	if err != nil {
		return nil, err
	}
	for _, h := range holders {
		if err := h.awaitCounter("survive_protected", j.Case.Workers); err != nil {
			return nil, err
		}
	}
	if _, err := clients.Run(j.Case.WarmUp); err != nil {
		return nil, err
	}
	return j.eachRound(func() (r report.Round, err error) {
		if r.Operations, err = clients.Run(j.Case.Time); err != nil {
			return r, err
		}
		took := clients.Took()
		r.Direct = took[len(addrs)].Seconds()
		for _, t := range took[:len(addrs)] {
			r.Used = append(r.Used, report.Usage{CPU: t.Seconds()})
		}
		return r, nil
	})
}

// startForwarders starts a cluster of each pen, and one node of each peer. It returns where the
// contenders listen, and the clusters' holders.
func (j job) startForwarders() (addrs []netip.AddrPort, holders []*instance, err error) {
	var pens []*instance
	for i, c := range j.Contenders {
		nodes := j.newCluster(i)
		if c.Kind == pen {
			pens = append(pens, nodes...)
		} else {
			nodes = nodes[:1]
			nodes[0].Addr = nodes[0].Listen.Addr()
		}
		addrs = append(addrs, nodes[0].Listen)
		for _, n := range nodes {
			if err := n.startForwarder(j.ProxyCPU); err != nil {
				return nil, nil, err
			}
		}
	}
	err = retry(func() (err error) {
		holders, err = findHolders(pens)
		for cluster := range slices.Chunk(pens, clusterSize) {
			err = errors.Join(err, cluster[0].checkVoters())
		}
		return err
	})
	return addrs, holders, err
}

func (in *instance) startForwarder(cpu int) error {
	if err := in.createNode(); err != nil {
		return err
	}
	config, err := in.configure(in.Kind)
	if err != nil {
		return err
	}
	if err := in.startInNode(cpu, in.command(config)...); err != nil || in.Kind == pen {
		return err
	}
	return awaitListeners([]netip.AddrPort{in.Listen}, "--net", in.ID)
}

// startRemoteServers gives the servers a node, so that a direct connection crosses the bridge too.
func (j job) startRemoteServers() error {
	n := &instance{ID: "servers", Addr: j.servers()[0].Addr()}
	if err := n.createNode(); err != nil {
		return err
	}
	if err := n.startInNode(j.LoadCPU, "env", roleEnv+"="+serverRole, j.Self); err != nil {
		return err
	}
	return awaitListeners(j.servers(), "--net", n.ID)
}
