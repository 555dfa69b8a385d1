//go:build linux

package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"pen/test/lab"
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
	return func() error {
		defer p.world.note(func() { p.world.nodes[n].whole = time.Now() })
		return p.Nodes[n].BackUp(f)
	}, p.Nodes[n].BackDown(f)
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

// isolate separates the holder from the servers until another node has the address, and
// all clients their answers. Every second time the new holder is separated then, too: it
// has to keep the address, since that has just moved.
func (p *play) isolate(s strike, n int) (func() error, error) {
	began, how := time.Now(), backFault(s.draw)
	over := p.world.suffer(outage{shunned: true})
	join, err := p.separate(how, n)
	if err != nil {
		return join, err
	}
	to, err := p.gives(n)
	p.say("         %v, %s after %d ms", how, p.gave(to), time.Since(began).Milliseconds())
	if err != nil || to < 0 {
		return func() error { defer over(); return join() }, err
	}
	over()
	time.Sleep(backTime + time.Second)
	if s.draw>>8%2 == 0 {
		return join, nil
	}
	over = p.world.suffer(outage{shunned: true})
	again, err := p.separate(lab.Switched, to)
	if err == nil {
		var third int
		if third, err = p.gives(to); err == nil && third >= 0 {
			err = fmt.Errorf("the address went on from %s to %s within a minute", p.Nodes[to].Name, p.Nodes[third].Name)
		}
	}
	return func() error { defer over(); return errors.Join(again(), join()) }, err
}

func (p *play) gave(to int) string {
	if to < 0 {
		return "the address stays, as it has moved lately"
	}
	return p.Nodes[to].Name + " has the address"
}

// gives waits until a holder that reaches no server has given the address away, and
// returns who has it; -1: nobody, since it has moved for such a reason lately.
func (p *play) gives(n int) (to int, err error) {
	var s status
	for end := time.Now().Add(giveTime); time.Now().Before(end); time.Sleep(20 * ms) {
		if s = p.statuses()[n]; s.err != nil {
			continue
		}
		if strings.Contains(s.Address.Stays, "the address has moved lately") {
			return -1, nil
		}
		if to = p.owner(); to >= 0 && to != n {
			if !strings.HasPrefix(s.LastMove.Reason, "transfer: reaches no server of service default") {
				continue
			}
			return to, nil
		}
	}
	return -1, fmt.Errorf("%s reaches no server and keeps the address: %+v", p.Nodes[n].Name, s)
}
