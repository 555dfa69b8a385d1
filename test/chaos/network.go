//go:build linux

package main

import (
	"time"

	"pen/test/lib/lab"
)

func (p *play) unplug(_ strike, n int) (func() error, error) {
	err := p.world.alter(p.Nodes[n].LinkDown, func() {
		p.world.nodes[n].linked, p.world.nodes[n].sure = false, false
	})
	return func() error {
		return p.world.alter(p.Nodes[n].LinkUp, func() { p.world.nodes[n].linked = true })
	}, err
}

func (p *play) flap(s strike, n int) (func() error, error) {
	for end := time.Now().Add(s.lasts); time.Now().Before(end); time.Sleep(60 * ms) {
		plug, err := p.unplug(s, n)
		if err != nil {
			return nil, err
		}
		time.Sleep(60 * ms)
		if err := plug(); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// side is one node, but all others.
func (p *play) side(n int) lab.Side { return lab.Side{Nodes: []*lab.Node{p.Nodes[n]}} }

func (p *play) but(n int) (s lab.Side) {
	for i, o := range p.Nodes {
		if i != n {
			s.Nodes = append(s.Nodes, o)
		}
	}
	return s
}

func withClients(s lab.Side) lab.Side { s.Clients = true; return s }

func both(a, b lab.Side) []lab.Cut { return []lab.Cut{{From: a, To: b}, {From: b, To: a}} }

func (p *play) shattered() (cuts []lab.Cut) {
	for n := range p.Nodes {
		cuts = append(cuts, lab.Cut{From: p.side(n), To: p.but(n)})
	}
	return cuts
}

// part adds cuts to the network, beside those of other faults.
func (p *play) part(s strike, cuts []lab.Cut) (func() error, error) {
	err := p.recut(s.number, cuts)
	return func() error { return p.recut(s.number, nil) }, err
}

// recut makes the network as all faults together want it.
func (p *play) recut(number int, cuts []lab.Cut) error {
	p.cutting.Lock()
	defer p.cutting.Unlock()
	p.cuts[number] = cuts
	var all []lab.Cut
	for _, c := range p.cuts {
		all = append(all, c...)
	}
	return p.world.alter(func() error { return p.Cuts(all) }, func() { p.world.setCuts(number, p.ways(cuts)) })
}

func (p *play) ways(cuts []lab.Cut) (all []way) {
	for _, c := range cuts {
		for _, from := range p.indices(c.From) {
			for _, to := range p.indices(c.To) {
				all = append(all, way{from, to})
			}
		}
	}
	return all
}

func (p *play) indices(s lab.Side) (all []int) {
	for _, n := range s.Nodes {
		all = append(all, p.index(n))
	}
	if s.Clients {
		all = append(all, gatewaySide)
	}
	return all
}

// mute lets nothing of the cluster pass between two nodes, but all else.
func (p *play) mute(_ strike, _ int) (func() error, error) {
	err := p.world.alter(func() error { return p.CutPort(p.side(0), p.side(1)) }, func() { p.world.muted = true })
	return func() error { return p.world.alter(p.Heal, func() { p.world.muted = false }) }, err
}
