//go:build linux

package main

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"
)

// drainTime is how long the address may take to follow a drain or an undrain.
const drainTime = 3 * time.Second

// drainHolder drains the holder, which has to give the address away and must not get it back.
// Every second time it is restarted meanwhile.
func (p *play) drainHolder(s strike, n int) (func() error, error) {
	if err := p.allFit(); err != nil {
		return nil, err
	}
	undrain, err := p.drained(n)
	if err == nil {
		err = p.leaves(n)
	}
	if err == nil && s.draw%2 == 0 {
		err = errors.Join(p.restart(n), p.until([]int{n}, status.drained))
	}
	return func() error {
		var back error
		if p.owner() == n {
			back = fmt.Errorf("%s is drained and has the address", p.Nodes[n].Name)
		}
		return errors.Join(back, undrain())
	}, err
}

// drainSurvivor drains the standby of a pair and kills the holder. The standby must not take the
// address until it is undrained, without a quorum, and then has to.
func (p *play) drainSurvivor(s strike, n int) (func() error, error) {
	left := 1 - n
	if err := p.allFit(); err != nil {
		return nil, err
	}
	undrain, err := p.drained(left)
	if err != nil {
		return undrain, err
	}
	again, err := p.end(n, func() { p.Pen(p.Nodes[n]).Signal(syscall.SIGKILL) })
	time.Sleep(s.lasts)
	if p.owner() == left {
		err = errors.Join(err, fmt.Errorf("%s is drained and has the address", p.Nodes[left].Name))
	}
	return again, errors.Join(err, undrain(), p.leaves(n))
}

// drained drains a node, and waits until it knows.
func (p *play) drained(n int) (undrain func() error, err error) {
	err = p.world.alter(func() error {
		return errors.Join(p.insist("cluster", "drain", p.Nodes[n].Addr.String()), p.until([]int{n}, status.drained))
	}, func() { p.world.nodes[n].drained, p.world.keeper = true, -1 })
	return func() error { return p.undrain(n) }, err
}

func (p *play) undrain(n int) error {
	return p.world.alter(func() error { return p.insist("cluster", "undrain", p.Nodes[n].Addr.String()) }, func() {
		p.world.nodes[n].drained, p.world.nodes[n].sure = false, false
	})
}

// drained reports whether the node that says this knows that it is drained.
func (s status) drained() bool {
	return slices.ContainsFunc(s.Members, func(m member) bool { return m.Self && m.Why == "drained" })
}

// leaves waits until another node than n has the address.
func (p *play) leaves(n int) error {
	for end := time.Now().Add(drainTime); time.Now().Before(end); time.Sleep(20 * ms) {
		if to := p.owner(); to >= 0 && to != n {
			return nil
		}
	}
	return fmt.Errorf("after %v no other node than %s has the address", drainTime, p.Nodes[n].Name)
}

// allFit waits until no node is kept from the address by a fault of an earlier round.
func (p *play) allFit() error {
	return p.until(p.all(), func(s status) bool {
		return !slices.ContainsFunc(s.Members, func(m member) bool { return m.damped() || m.impaired() })
	})
}
