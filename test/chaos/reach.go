//go:build linux

package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/streams"
)

// A node does not reach the servers, and the others do.

// backFault is the way in which that happens: often the one that is found out at once.
func backFault(draw uint64) lab.BackFault {
	return [...]lab.BackFault{lab.Switched, lab.Switched, lab.Unwired, lab.Lost}[draw%4]
}

// cutOff separates a node from the servers, mostly for less than it takes to be sure of that.
func (p *play) cutOff(s strike, n int) (func() error, error) {
	over := p.world.suffer(outage{node: p.Nodes[n].Name, shunned: true})
	join, err := p.separate(backFault(s.draw), n)
	return func() error { defer over(); return join() }, err
}

func (p *play) separate(f lab.BackFault, n int) (join func() error, err error) {
	unblock, err := p.BlockPort(p.Nodes[n], streams.PlainPort) // the servers on the front network
	return func() error {
		defer p.world.note(func() { p.world.nodes[n].whole = time.Now() })
		return errors.Join(unblock(), p.Nodes[n].BackUp(f))
	}, errors.Join(err, p.Nodes[n].BackDown(f))
}

// stillCutOff names a node whose network to the servers was healed a moment ago and which does not
// reach them yet, or returns "". Such a holder rightly gives the address away, and that must not
// be held against the next round.
func (p *play) stillCutOff() string {
	for i, n := range p.Nodes {
		p.world.mu.Lock()
		healed := p.world.nodes[i].whole
		p.world.mu.Unlock()
		if time.Since(healed) < impairedTime && !n.ReachesServers() {
			return n.Name + " does not reach the servers yet"
		}
	}
	return ""
}

// giveTime is how long a holder may take to give the address to a node that reaches
// servers, when it reaches none.
const giveTime = 12 * time.Second

// isolate separates the holder from the servers until another node has the address, and all clients
// their answers. Every second time the new holder is separated then, too. It serves nobody, so it
// has to hand over as well, although the address has just moved.
func (p *play) isolate(s strike, n int) (func() error, error) {
	if err := p.allFit(); err != nil {
		return nil, err
	}
	to, join, err := p.handsOver(backFault(s.draw), n)
	if err != nil || s.draw>>8%2 == 0 {
		return join, err
	}
	if p.episode.lineup != three { // only the first one can take it
		if err := errors.Join(join(), p.well(), p.allFit()); err != nil {
			return nil, err
		}
		join = func() error { return nil }
	}
	_, again, err := p.handsOver(backFault(s.draw>>16), to)
	return func() error { return errors.Join(again(), join()) }, err
}

// handsOver separates a holder from the servers, and returns the node that has the address then,
// once that has served the clients for a second.
func (p *play) handsOver(how lab.BackFault, n int) (to int, join func() error, err error) {
	began, over := time.Now(), p.world.suffer(outage{shunned: true})
	if join, err = p.separate(how, n); err == nil {
		to, err = p.gives(n)
	}
	if err != nil {
		heal := join
		return -1, func() error { defer over(); return heal() }, err
	}
	over()
	p.say("         %v, %s has the address after %d ms", how, p.Nodes[to].Name, time.Since(began).Milliseconds())
	time.Sleep(backTime + time.Second)
	return to, join, nil
}

// gives waits until a holder that reaches no server has given the address away, and returns who has
// it.
func (p *play) gives(n int) (to int, err error) {
	var s status
	for end := time.Now().Add(giveTime); time.Now().Before(end); time.Sleep(20 * ms) {
		s, to = p.statuses()[n], p.owner()
		if s.err == nil && to >= 0 && to != n && strings.HasPrefix(s.LastMove.Reason, "transfer: reaches no server of service ") {
			return to, nil
		}
	}
	return -1, fmt.Errorf("%s reaches no server and keeps the address: %+v", p.Nodes[n].Name, s)
}
