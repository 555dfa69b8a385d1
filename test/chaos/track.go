//go:build linux

package main

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"pen/test/lib/lab"
)

// Each node tracks a program that the harness plays, so the harness knows when a check can not pass.

const trackLines = "track 8008 http /ready\ntrack_interval 0.1\ntrack_timeout 0.25\ntrack_fall 2"

// trackBound is the manual's bound for these lines, without the heartbeat timeout.
const trackBound = 250*ms + 2*(100*ms+250*ms)

// ailment is how a tracked program fails.
type ailment uint8

const (
	answers503 ailment = iota
	hangs
	closes
	ailments
)

// illness is a span in which a node's program fails every check. to is zero while it lasts.
type illness struct {
	span
	node string
	how  ailment
	over chan struct{}
}

// serveTracked starts the tracked program of each node.
func (p *play) serveTracked() error {
	for n, node := range p.Nodes {
		l, err := node.Listen("127.0.0.1:8008")
		if err != nil {
			return err
		}
		s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.answerCheck(n, w, r) })}
		p.tracked = append(p.tracked, s)
		go s.Serve(l) // until leave closes it
	}
	return nil
}

func (p *play) answerCheck(n int, w http.ResponseWriter, r *http.Request) {
	for {
		p.world.mu.Lock()
		ill := p.world.nodes[n].ill
		p.world.mu.Unlock()
		switch {
		case ill == nil:
			return
		case ill.how == answers503:
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		case ill.how == closes:
			panic(http.ErrAbortHandler)
		}
		select {
		case <-ill.over:
		case <-r.Context().Done():
			return
		}
	}
}

// sicken lets a node's checks fail until cure is called. Faults that overlap make one illness.
func (p *play) sicken(n int, how ailment) (cure func()) {
	w, m := p.world, &p.world.nodes[n]
	w.note(func() {
		if m.causes++; m.causes == 1 {
			m.ill = &illness{from: time.Now(), node: p.Nodes[n].Name, how: how, over: make(chan struct{})}
			w.illnesses = append(w.illnesses, m.ill)
		}
		if w.keeper == n {
			w.keeper = -1
		}
	})
	return func() {
		w.note(func() {
			if m.causes--; m.causes == 0 {
				m.ill.to = time.Now()
				close(m.ill.over)
				m.ill = nil
			}
		})
	}
}

// failCheck lets the check of one node fail, or without one those of all.
func (p *play) failCheck(s strike, n int) (func() error, error) {
	var cures []func()
	for i, n := range p.struck(n) {
		cures = append(cures, p.sicken(n, ailment(s.draw>>(8*i)%uint64(ailments))))
	}
	return func() error {
		for _, cure := range cures {
			cure()
		}
		return nil
	}, nil
}

// flapCheck lets checks fail and pass in turn, for more and for less than it takes to notice.
func (p *play) flapCheck(s strike, n int) (func() error, error) {
	stop, done, nodes := make(chan struct{}), make(chan struct{}), p.struck(n)
	for _, n := range nodes {
		r := rand.New(rand.NewPCG(s.draw, uint64(n)))
		goesOn := func() bool {
			select {
			case <-stop:
				return false
			case <-time.After(between(r, 10*ms, 400*ms)):
				return true
			}
		}
		go func() {
			defer func() { done <- struct{}{} }()
			for more := true; more; more = more && goesOn() {
				cure := p.sicken(n, ailment(r.IntN(int(ailments))))
				more = goesOn()
				cure()
			}
		}()
	}
	return func() error {
		close(stop)
		for range nodes {
			<-done
		}
		return nil
	}, nil
}

// switchOver lets one node alone pass, as with a database's primary, and half way another one.
func (p *play) switchOver(s strike, _ int) (func() error, error) {
	first := int(s.draw % uint64(len(p.Nodes)))
	cures, next := map[int]func(){}, (first+1)%len(p.Nodes)
	for n := range p.Nodes {
		if n != first {
			cures[n] = p.sicken(n, answers503)
		}
	}
	switched := make(chan struct{})
	time.AfterFunc(s.lasts/2, func() {
		defer close(switched)
		cures[first] = p.sicken(first, ailment(s.draw>>8%uint64(ailments)))
		cures[next]()
		delete(cures, next)
	})
	return func() error {
		<-switched
		for _, cure := range cures {
			cure()
		}
		return nil
	}, nil
}

// struck is node n, or all nodes for a fault that is aimed at none.
func (p *play) struck(n int) []int {
	if n < 0 {
		return p.all()
	}
	return []int{n}
}

// illnessesSince returns the illnesses that have ended after a moment, or last until now, and
// forgets the others.
func (w *world) illnessesSince(from time.Time) (all []illness) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.illnesses = slices.DeleteFunc(w.illnesses, func(i *illness) bool { return !i.to.IsZero() && i.to.Before(from) })
	for _, i := range w.illnesses {
		if all = append(all, *i); i.to.IsZero() {
			all[len(all)-1].to = time.Now()
		}
	}
	return all
}

// illAndCut reports whether a node fails its check while the network is not whole. If that node
// leads, it can give the address only to a node that it hears.
func (w *world) illAndCut() bool {
	cut := false
	for _, ways := range w.cuts {
		cut = cut || len(ways) > 0
	}
	return cut && slices.ContainsFunc(w.nodes, func(m machine) bool { return m.ill != nil })
}

// heldWhileIll returns a violation for each node that answered a question which was asked more than
// bound after its check had begun to fail. It is never void: the fence needs no processor.
func heldWhileIll(answers []lab.Answer, illnesses []illness, bound time.Duration) (wrong []string) {
	for _, i := range illnesses {
		late := i.from.Add(bound)
		for _, a := range answers {
			// A question may be answered some time after it was asked, when the node is well again.
			if end := i.to.Add(-answerDelay); late.Before(end) && a.To.After(late) && a.From.Before(end) && slices.Contains(a.Nodes, i.node) {
				wrong = append(wrong, fmt.Sprintf("%s answered for the address from %s to %s, and its check was down from %s to %s: longer than the bound of %v",
					i.node, clock(a.From), clock(a.To), clock(i.from), clock(i.to), bound))
			}
		}
	}
	return wrong
}

// answerDelay is how long after a question its answer may come.
const answerDelay = 50 * ms
