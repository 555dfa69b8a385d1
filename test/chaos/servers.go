//go:build linux

package main

import (
	"errors"
	"fmt"
	"time"

	"pen/test/lib/lab"
)

// Servers accept and do not answer, and the clients of the others must not notice.

// How many connections a frozen server's kernel accepts for it: enough for a moment, or few.
const (
	backlog      = 512
	shortBacklog = 32
)

// busiest is the server with the most clients: those of a server that hangs for long
// go elsewhere, and stay there.
func (p *play) busiest() *lab.Server {
	clients := map[string]int{}
	for _, b := range p.judge.servers {
		clients[b.server]++
	}
	most := p.Servers[0]
	for _, s := range p.Servers {
		if clients[s.Name] > clients[most.Name] {
			most = s
		}
	}
	return most
}

// hang lets a server accept and read, and answer nobody. Its clients stay with it.
func (p *play) hang(strike, int) (func() error, error) {
	s := p.busiest()
	over := p.world.suffer(outage{server: s.Name})
	s.Hang()
	return func() error { defer over(); return s.Resume() }, nil
}

// freezeServer lets a server not even accept: its kernel does, for a while.
func (p *play) freezeServer(strike, int) (func() error, error) {
	s := p.busiest()
	over := p.world.suffer(outage{server: s.Name})
	err := s.Freeze(backlog)
	return func() error { defer over(); return s.Resume() }, err
}

// How long a server keeps its clients waiting until they get another one.
const (
	hungTime   = 10*time.Second + 500*ms // nobody has got an answer for so long
	frozenTime = 5 * time.Second         // connects are no longer accepted after a second, and fail after three more
)

func (p *play) hangLong(strike, int) (func() error, error) {
	s := p.busiest()
	over := p.world.suffer(outage{server: s.Name, shunned: true})
	s.Hang()
	err := p.relieved(s, hungTime)
	return func() error { defer over(); return s.Resume() }, err
}

func (p *play) freezeServerLong(strike, int) (func() error, error) {
	s := p.busiest()
	over := p.world.suffer(outage{server: s.Name, shunned: true})
	err := errors.Join(s.Freeze(shortBacklog), p.relieved(s, frozenTime))
	return func() error { defer over(); return s.Resume() }, err
}

// relieved looks whether all clients are answered after so long, but one in a while that
// tries the server.
func (p *play) relieved(s *lab.Server, after time.Duration) error {
	time.Sleep(after)
	from := time.Now()
	time.Sleep(2 * time.Second) // all come, and each is given up after a second
	missed := 0
	for _, m := range p.watch.Sight(from, time.Now()).Missed {
		if m.Began.After(from) && m.Why != "lost" { // that has to do with the address
			missed++
		}
	}
	if missed > 1 {
		return fmt.Errorf("%s answers nobody, and %v later %d clients in a second are still sent there", s.Name, after, missed)
	}
	return nil
}
