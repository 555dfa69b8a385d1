//go:build linux

package topology

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pen/test/lib/lab"
)

const (
	// patience is the wait for what has to happen. TCP's back-off doubles an outage.
	patience = 20 * time.Second
	// shortPatience is the wait for a connection that may stay silent.
	shortPatience = time.Second
)

// run is a plan on one cluster.
type run struct {
	network
	*lab.Cluster
	ctx      context.Context
	plan     *Plan
	features bool // draining and `survive`
	echo     echoServers

	step    int // from 1
	holder  int
	open    []*connection
	records []*record // in an order that depends only on the plan
	err     error     // why it has ended early

	lastStall atomic.Int64
	stalled   map[int]bool // by step
}

// Run plays the plan with the programs in bin, adds to the tally, and returns the violations.
// Those in a step in which the machine stalled, which is a fault of its own, are void. If there are
// any of either kind, it keeps the nodes' logs below the directory logs.
func (p *Plan) Run(ctx context.Context, bin, logs string, t *Tally) (wrong, void []string) {
	with, without := &run{plan: p, features: true}, &run{plan: p}
	logs = filepath.Join(logs, fmt.Sprint("seed-", p.Seed))
	var both sync.WaitGroup
	both.Go(func() { with.err = with.play(ctx, bin, filepath.Join(logs, "with")) })
	both.Go(func() { without.err = without.play(ctx, bin, filepath.Join(logs, "without")) })
	both.Wait()
	if ctx.Err() == nil { // an interruption ends all connections
		wrong, void = t.add(with, without)
	}
	if len(wrong)+len(void) == 0 {
		os.RemoveAll(logs)
	}
	return wrong, void
}

func (r *run) play(ctx context.Context, bin, logs string) (err error) {
	if r.Lab, err = lab.New(lab.Config{Nodes: nodes, Servers: 1}); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	r.ctx, r.Topology, r.stalled = ctx, r.plan.Topology, map[int]bool{}
	var watching sync.WaitGroup
	watching.Go(r.watchStalls)
	defer watching.Wait()
	defer func() {
		err = errors.Join(err, r.keepLogs(logs))
		r.closeIf(func(*connection) bool { return true })
		cancel()
		r.echo.running.Wait()
		err = errors.Join(err, r.Close())
	}()
	if r.Cluster, err = r.NewCluster(bin); err != nil {
		return err
	}
	if err := r.build(); err != nil {
		return err
	}
	if err := errors.Join(r.serve(ipv4), r.Start(r.Nodes...)); err != nil {
		return err
	}
	err = r.attempt(func() error { return r.awaitHolder() })
	for err == nil && r.step < len(r.plan.steps) {
		r.step++
		err = r.attempt(func() error { return r.playStep(r.plan.steps[r.step-1]) })
	}
	return err
}

// serve adds a family to the network, the servers and the nodes' files.
func (r *run) serve(f family) error {
	err := r.addFamily(f)
	for _, p := range r.servers {
		err = errors.Join(err, r.echo.listen(r.ctx, r.at[p], netip.AddrPortFrom(r.serverAddr(p, f), serverPort)))
	}
	return errors.Join(err, r.writeFiles())
}

func (r *run) playStep(s step) error {
	// Both clusters begin with the same holder, whichever node has won the last election.
	if r.holder == s.holder {
		for _, c := range r.open {
			c.passed++
		}
	} else if err := r.check(event{name: "transfer before the fault", fault: transfer}, func() error { return r.moveTo(s.holder) }); err != nil {
		return err
	}
	r.replace(s.early)
	if err := r.check(event{name: "before the fault"}, r.awaitProtection); err != nil {
		return err
	}
	needsSweep := func(c *connection) bool {
		return c.survive && c.reader && c.network == "tcp" && c.node == r.holder && (c.client.onNode() || c.server.onNode())
	}
	if s.fault.endsNode() && s.fault != stop && s.node == r.holder && slices.ContainsFunc(r.open, needsSweep) {
		time.Sleep(sweepTime - time.Second) // the promotions have taken the rest
	}
	r.replace(s.late)
	if s.fault == stop {
		if err := r.checkBeginOfStop(s.node); err != nil {
			return err
		}
	}
	err := r.check(event{name: string(s.fault), fault: s.fault, node: s.node}, func() error { return r.strike(s) })
	if err != nil || !s.fault.endsNode() {
		return err
	}
	return r.check(event{name: "return after " + string(s.fault)}, func() error { return r.revive(s) })
}

// checkBeginOfStop judges the first seconds of a stop. The holder's connections drain, so for them it is
// a planned move. Any other node may end at once.
func (r *run) checkBeginOfStop(node int) error {
	if node != r.holder {
		return r.beginStop(node)
	}
	return r.check(event{name: "drain of a stop", fault: transfer}, func() error { return r.beginStop(node) })
}

// replace gives each of the streams a new connection.
func (r *run) replace(streams []stream) {
	r.closeIf(func(c *connection) bool {
		return slices.ContainsFunc(streams, func(s stream) bool { return s.number == c.number })
	})
	var opening sync.WaitGroup
	for _, s := range streams {
		s.survive = s.survive && r.features
		c := &connection{servers: &r.echo, record: &record{stream: s, step: r.step, node: r.holder, opened: time.Now()}}
		r.open, r.records = append(r.open, c), append(r.records, c.record)
		c.last = event{name: "opening", step: r.step, from: r.holder, to: r.holder, began: c.opened}
		opening.Go(func() {
			ctx, cancel := context.WithTimeout(r.ctx, patience)
			defer cancel()
			c.note(c.open(ctx, r.at[s.client]))
		})
	}
	opening.Wait()
	r.closeIf(func(c *connection) bool { return c.err != nil })
}

func (r *run) closeIf(ends func(*connection) bool) {
	r.open = slices.DeleteFunc(r.open, func(c *connection) bool {
		if !ends(c) {
			return false
		}
		if c.network == "udp" { // the flow would count beside the next one
			r.ask(r.holder, "service "+c.service()+" connections close server 0", nil)
		}
		c.close()
		return true
	})
}

// awaitProtection waits until the new connections that have no obstacle of their own are protected,
// and marks those that stay unprotected.
func (r *run) awaitProtection() (err error) {
	if !r.features {
		return nil
	}
	time.Sleep(time.Second + pace)
	retry(r.ctx, patience, func() (waiting error) {
		var p promises
		p, err = r.promises()
		for _, c := range r.open {
			if c.step != r.step || !c.ordinary() {
				continue
			}
			if c.denied = ""; !p.protects(c.stream) {
				c.denied, waiting = fmt.Sprint(p.services[c.service()].Unprotected), errors.New("unprotected")
			}
		}
		return waiting
	})
	return err
}

// check records what the cluster promises, lets an event happen, and tries every connection.
func (r *run) check(e event, happen func() error) error {
	promised, err := r.promises()
	if err != nil {
		return err
	}
	e.step, e.from, e.drains, e.began = r.step, r.holder, promised.drains, time.Now()
	over, giveUp := make(chan struct{}), make([]func(), len(r.open))
	var trying sync.WaitGroup
	for i, c := range r.open {
		ctx, cancel := context.WithCancel(r.ctx)
		giveUp[i] = cancel
		trying.Go(func() {
			defer cancel()
			err := c.outlast(ctx, over)
			<-over
			c.note(err)
			c.stranded = r.isStranded(c.record)
		})
	}
	err = happen()
	e.to = r.holder
	for i, c := range r.open {
		c.last, c.protected = e, promised.protects(c.stream)
		wait := patience
		if r.silenceException(c.record) != "" && (!c.promised() || r.lossException(c.record) != "") {
			wait = shortPatience
		}
		defer time.AfterFunc(wait, giveUp[i]).Stop()
	}
	close(over)
	trying.Wait()
	r.closeIf(func(c *connection) bool { return c.err != nil })
	return err
}

func (r *run) keepLogs(dir string) error {
	err := os.MkdirAll(dir, 0o755)
	for _, n := range r.Nodes {
		files, _ := filepath.Glob(filepath.Join(n.Dir, "*.log"))
		for _, file := range files {
			text, unread := os.ReadFile(file)
			err = errors.Join(err, unread, os.WriteFile(filepath.Join(dir, n.Name+"-"+filepath.Base(file)), text, 0o644))
		}
	}
	return err
}

// watchStalls notes when this process has not run for so long that a node may have
// lost its lease, or given up the preparation of a move. Both take several wake-ups in a row.
func (r *run) watchStalls() {
	const limit = 150 * time.Millisecond
	for last := time.Now(); r.ctx.Err() == nil; {
		time.Sleep(limit / 5)
		now := time.Now()
		if now.Sub(last) > limit {
			r.lastStall.Store(now.UnixNano())
		}
		last = now
	}
}

// attempt runs a step, and notes whether the machine stalled in it or just before.
func (r *run) attempt(step func() error) error {
	since := time.Now().Add(-sweepTime)
	err := step()
	r.stalled[r.step] = r.lastStall.Load() > since.UnixNano()
	return errors.Join(err, r.ctx.Err())
}
